// The notes and cautions below the table of an exact fit.
#ifndef PARLEY_MODULES_STATISTICS_FIT_FIT_NOTES_H_
#define PARLEY_MODULES_STATISTICS_FIT_FIT_NOTES_H_

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "modules/statistics/fit/result_notes.h"
#include "parley/v1/fit.pb.h"
#include "parley/v1/provenance.pb.h"

namespace parley {

bool HasOnlyAnIntercept(const v1::Fit& fit);

// Returns a list of the terms that only the ridge penalty determines, or "".
std::string PenalizedTerms(const v1::Fit& fit);

// Returns the columns by which sites identify persons with several rows, unless
// the fit has clusters.
std::set<std::string> UnclusteredPersons(const v1::Fit& fit,
                                         const v1::Provenance& provenance);

// Returns a caution if the fit's standard errors are known to be wrong.
std::optional<Warning> WhyNoIntervals(const v1::Fit& fit,
                                      const v1::Provenance& provenance);

// Returns sentences that are not escaped.
ResultNotes FitNotes(const v1::Fit& fit, const v1::Provenance& provenance);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_FIT_FIT_NOTES_H_

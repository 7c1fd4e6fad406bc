// The notes and cautions below the table of an exact fit.
#ifndef PARLEY_MODULES_STATISTICS_FIT_FIT_NOTES_H_
#define PARLEY_MODULES_STATISTICS_FIT_FIT_NOTES_H_

#include <string>
#include <vector>

#include "modules/statistics/fit/result_notes.h"
#include "parley/v1/fit.pb.h"

namespace parley {

bool HasOnlyAnIntercept(const v1::Fit& fit);

// Returns a list of the terms that only the ridge penalty determines, or "".
std::string PenalizedTerms(const v1::Fit& fit);

// Returns sentences that are not escaped.
ResultNotes FitNotes(const v1::Fit& fit);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_FIT_FIT_NOTES_H_

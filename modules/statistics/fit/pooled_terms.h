// Terms that describe one or two persons at a site, and perhaps many at all
// sites together. A site that pools its counts leaves them to the coordinator.
#ifndef PARLEY_MODULES_STATISTICS_FIT_POOLED_TERMS_H_
#define PARLEY_MODULES_STATISTICS_FIT_POOLED_TERMS_H_

#include <vector>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "common/model/batch.h"
#include "modules/statistics/fit/fit_design.h"
#include "modules/tables/answers/declarations.h"

namespace parley {

// Returns a number for each feature, and then one for the outcome. It is 1 if
// the site does not check that column itself, and otherwise 0.
std::vector<double> FindPooledTerms(const FitDesign& design,
                                    const Batch<double>& rows,
                                    const Declarations::Options& site);

// Returns FailedPrecondition if such a term rests on at most two persons of all
// sites. `at` has the derivatives at 0, and `variances` the diagonal of the
// inverse of their information.
absl::Status CheckPooledTerms(const FitDesign& design, const Derivatives& at,
                              absl::Span<const double> variances);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_FIT_POOLED_TERMS_H_

// Declares the rows and columns behind a model's sums to a site's gate.
#ifndef PARLEY_MODULES_STATISTICS_FIT_FIT_DECLARATION_H_
#define PARLEY_MODULES_STATISTICS_FIT_FIT_DECLARATION_H_

#include <vector>

#include "absl/status/statusor.h"
#include "modules/statistics/fit/likelihood.h"
#include "modules/tables/answers/declarations.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Declares the products of the features and the outcome of the training rows,
// which determine a fit's derivatives and any other model's gradients. A
// refusal names the first term that isolates a person. If `pooled_terms` is not
// null, it gets the result of FindPooledTerms.
absl::StatusOr<Permit> DeclareDesign(
    const v1::RunConfig& config, const Batch<double>& rows, Declarations& site,
    std::vector<double>* pooled_terms = nullptr);

// Covers the entries of TallyDerivatives that need no option.
void CoverDerivatives(const Permit& permit);

// Declares the risk sets and the events behind a Cox model's baselines. A
// horizon is merged if few are at risk then, or if few events separate it from
// the start or from another horizon, also of an earlier run. Strata of too few
// persons are removed.
Permit DeclareBaselines(const FitShape& shape, const Batch<double>& rows,
                        const Likelihood& likelihood,
                        std::vector<BaselineStratum>& strata,
                        Declarations& site);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_FIT_FIT_DECLARATION_H_

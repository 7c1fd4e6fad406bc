// Checks whether differences between the sites bias a fit. METHODS.md has the
// methods.
#ifndef PARLEY_MODULES_STATISTICS_FIT_SITE_EFFECTS_H_
#define PARLEY_MODULES_STATISTICS_FIT_SITE_EFFECTS_H_

#include <optional>
#include <string>
#include <vector>

#include "common/model/batch.h"
#include "modules/statistics/fit/fit_design.h"
#include "modules/statistics/fit/newton.h"
#include "parley/v1/fit.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

inline constexpr int kTreatmentSums = 6;

// What the definition of a fit's weights says about them.
struct WeightsOrigin {
  bool predicted = false;  // They depend on an earlier model.
  // The feature whose groups they may be meant to balance.
  std::optional<int> treatment;
  bool reads_treatment = false;  // Otherwise, that feature is a guess.
};

WeightsOrigin WeightsOriginOf(const v1::RunConfig& config,
                              const FitDesign& design);

// These return a site's Derivatives::site_effects and Derivatives::treatment.
// The first requires a common intercept, and the second weights.
std::vector<double> SiteEffectSums(const Derivatives& own);
std::vector<double> TreatmentSums(const FitShape& shape,
                                  const Batch<double>& rows, int feature);

// Returns whether any of the rows' weights is not a whole number.
bool HasFractionalWeights(const FitShape& shape, const Batch<double>& rows);

// Returns whether a group's weighted share differs between `cells` sites or
// strata, which explain the part `explained` of its indicator's variance.
bool SharesDiffer(double explained, double effective_rows, double cells);

// Says what follows from that for propensity weights, and what to do.
inline constexpr char kUnbalancedSites[] =
    "If these are propensity weights, the estimated effect can be biased; fit "
    "the propensity model with "
    "local.newton.intercept_per_site, and with any strata of the outcome model "
    "as terms, and leave out any site that has only one of the groups";

// Adds to fit.cautions, and sets fit.sampling_weights. `at` is the sum of the
// sites' answers at the solution.
void CheckSiteEffects(const v1::RunConfig& config, const FitDesign& design,
                      const Derivatives& at, const NewtonSolution& solution,
                      v1::Fit& fit);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_FIT_SITE_EFFECTS_H_

// What a site contributes to a Newton step, and its form as a tally.
#ifndef PARLEY_MODULES_STATISTICS_FIT_DERIVATIVES_H_
#define PARLEY_MODULES_STATISTICS_FIT_DERIVATIVES_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "common/privacy/tally.h"

namespace parley {

// With more features, a Hessian would come close to the size of a message.
inline constexpr int64_t kMaxFitFeatures = 400;

enum class Family { kLinear, kLogistic, kPoisson, kCox };

// The form of the model. Its terms are the features, and then any common
// intercept.
struct FitShape {
  enum class Intercept { kNone, kCommon, kPerSite };
  enum class TimeScale { kNone, kIdentity, kLog };

  Family family = Family::kLinear;
  int64_t features = 0;
  Intercept intercept = Intercept::kNone;

  // The auxiliary columns that end each row, in this order.
  bool weights = false;
  bool offset = false;
  bool entry = false;
  bool cluster = false;
  bool stratum = false;
  // Times that differ only by rounding errors count as tied.
  bool merges_times = false;

  // What the coordinator may ask for once the fit has converged.
  int64_t requests = 0;  // In one round.
  bool robust = false;
  TimeScale hazards_test = TimeScale::kNone;
  std::vector<double> horizons = {};

  int64_t auxiliary() const {
    return weights + offset + entry + cluster + stratum;
  }
  int64_t terms() const {
    return features + (intercept == Intercept::kCommon ? 1 : 0);
  }
};

// Sums over the rows, of which each has the weight w, or else 1.
struct WeightedSums {
  double weights = 0;
  double events = 0;       // As Derivatives::events, times w.
  double offsets = 0;      // Times w. Only of a logistic model.
  double log_weights = 0;  // Only of linear regression.
};

// Every number is a sum over sites.
struct Derivatives {
  // For linear regression, this is −½ times the residual sum of squares.
  double log_likelihood = 0;
  std::vector<double> gradient;
  std::vector<double> information;  // The negative Hessian, row by row.

  int64_t rows = 0;
  int64_t imputed_rows = 0;
  double events = 0;  // The sum of the targets, with 0 for a negative class.
  // The sites at which a number was out of range. They add only to the counts.
  int64_t overflows = 0;

  // With an intercept per site: the sites whose intercept is infinite, because
  // all their targets are alike; the other sites' rows; and the sum of those
  // rows' intercepts.
  int64_t uniform_sites = 0;  // For baselines: the sites that have merged rows.
  int64_t intercept_rows = 0;
  double intercept_sum = 0;

  // Only with weights or an offset.
  std::optional<WeightedSums> weighted = {};
  // The extra sums that fit.proto specifies for some questions and requests.
  std::vector<double> extras = {};
  // The answers to the fields of FitQuestion with these names.
  std::vector<double> site_effects = {}, treatment = {};
  // With site_effects and weights: the sites with a weight that is not whole.
  std::vector<double> fractional = {};
  // With site_effects and a secure sum, as in FindPooledTerms.
  std::vector<double> pooled_terms = {};
  std::vector<int64_t> texts = {};  // A sketch, as in set_sketch.h.

  // Returns `weighted`, or what it would be without either.
  WeightedSums sums() const {
    return weighted.value_or(WeightedSums{static_cast<double>(rows), events});
  }
};

// The tally's shape depends only on the numbers of terms and extras, and on
// whether there are weighted sums. The upper triangle of the information takes
// 32 bytes an entry, as multiples of 2^-128. The answers to
// FitQuestion.requests share a tally, as its parts 1, 2 and so on.
Tally TallyDerivatives(const Derivatives& derivatives, int part = 0);
// Returns the size of the numbers in a site's largest answer.
int64_t DerivativesBytes(const FitShape& shape);

// Returns InvalidArgument unless `tally` is a sum of such tallies.
absl::StatusOr<Derivatives> DerivativesOfTally(const Tally& tally,
                                               const FitShape& shape,
                                               int part = 0);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_FIT_DERIVATIVES_H_

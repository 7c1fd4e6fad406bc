// What a site contributes to a Newton step, and its form as a tally.
#ifndef PARLEY_COMMON_STATISTICS_DERIVATIVES_H_
#define PARLEY_COMMON_STATISTICS_DERIVATIVES_H_

#include <cstdint>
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

  Family family = Family::kLinear;
  int64_t features = 0;
  Intercept intercept = Intercept::kNone;

  int64_t terms() const {
    return features + (intercept == Intercept::kCommon ? 1 : 0);
  }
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
  int64_t uniform_sites = 0;
  int64_t intercept_rows = 0;
  double intercept_sum = 0;
};

// The tally's shape depends only on the number of terms. The upper triangle of
// the information takes 32 bytes an entry, as multiples of 2^-128.
Tally TallyDerivatives(const Derivatives& derivatives);
// Returns the size of the numbers in such a tally.
int64_t DerivativesBytes(int64_t terms);

// Returns InvalidArgument unless `tally` is a sum of such tallies.
absl::StatusOr<Derivatives> DerivativesOfTally(const Tally& tally,
                                               int64_t terms);

}  // namespace parley

#endif  // PARLEY_COMMON_STATISTICS_DERIVATIVES_H_

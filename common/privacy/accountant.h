// The privacy loss of Gaussian mechanisms on Poisson samples, for adding or
// removing one protected unit. Every result is an upper bound.
#ifndef PARLEY_COMMON_PRIVACY_ACCOUNTANT_H_
#define PARLEY_COMMON_PRIVACY_ACCOUNTANT_H_

#include <cstdint>

#include "absl/types/span.h"

namespace parley {

// A mechanism that is applied several times.
struct GaussianSteps {
  double sampling_rate = 1;     // 0 < x <= 1
  double noise_multiplier = 1;  // The deviation divided by the sensitivity.
  int64_t steps = 1;            // >= 0
};

// Returns the epsilon of all mechanisms together, from their privacy loss
// distributions. It holds if they were planned before any of them was run.
// Returns infinity if there is no finite bound. Thread-safe.
double PlannedEpsilon(absl::Span<const GaussianSteps> mechanisms, double delta);

// Returns nearly the least factor by which all noise multipliers must be
// multiplied so that PlannedEpsilon is at most `epsilon`. Returns 1 if there
// are no steps, and infinity if no factor suffices. Thread-safe.
double CalibrateNoise(absl::Span<const GaussianSteps> mechanisms,
                      double epsilon, double delta);

// Returns a mu such that the mechanisms together are as private as one Gaussian
// mechanism whose sensitivity is mu deviations: at every epsilon, their delta
// exceeds its delta by at most `slack`, and their Rényi divergence at each of
// `orders` is at most its divergence. Unlike PlannedEpsilon, this bound
// composes with an earlier Gaussian mechanism even if that one's result has
// chosen the mechanisms: the squares of the two mus add up, and `slack` is
// added to delta. Thread-safe.
double GaussianMu(absl::Span<const GaussianSteps> mechanisms, double slack,
                  absl::Span<const int32_t> orders = {});

// As CalibrateNoise, so that GaussianMu is at most `mu`.
double CalibrateNoiseToMu(absl::Span<const GaussianSteps> mechanisms, double mu,
                          double slack, absl::Span<const int32_t> orders = {});

// Returns the Rényi divergence of an order of at least 2. Divergences of one
// order add up, even if each mechanism is chosen after the ones before it.
double RenyiDivergence(const GaussianSteps& mechanism, int order);
double RenyiEpsilon(double divergence, int order, double delta);

// Returns the least RenyiEpsilon of all mechanisms together over the orders 2
// to 256. PlannedEpsilon is never above it. Thread-safe.
double BestRenyiEpsilon(absl::Span<const GaussianSteps> mechanisms,
                        double delta);

}  // namespace parley

#endif  // PARLEY_COMMON_PRIVACY_ACCOUNTANT_H_

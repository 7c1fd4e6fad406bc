#include "common/privacy/accountant.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <limits>
#include <utility>
#include <vector>

#include "common/privacy/loss_distribution.h"
#include "gtest/gtest.h"

namespace parley {
namespace {

constexpr double kUnbounded = std::numeric_limits<double>::infinity();

struct Recorded {
  std::vector<GaussianSteps> mechanisms;
  double delta;
  double epsilon;
  double renyi_epsilon = 0;  // 0 if it was not recorded.
};

TEST(AccountantTest, MatchesRecordedValues) {
  const Recorded cases[] = {
      // By dp-accounting 0.6.0.
      {{{1, 1, 1}}, 1e-5, 4.3772, 4.7527},
      {{{1, 10, 100}}, 1e-6, 4.8866, 5.2224},
      {{{1, 40, 1000}}, 1e-7, 4.1155, 4.3720},
      {{{0.01, 4, 10000}}, 1e-5, 0.9470, 1.0355},
      {{{2048.0 / 60000, 2.15, 1172}}, 1e-5, 2.3895, 2.6057},
      {{{0.005, 1, 6000}}, 1e-5, 2.1285, 2.3459},
      {{{0.001, 0.6, 10000}}, 1e-6, 3.1522, 4.2695},
      {{{0.5, 3, 50}}, 1e-5, 5.6264, 6.1572},
      {{{0.001, 0.2, 10000}}, 1e-5, 179.95},
      {{{0.3, 0.8, 1}}, 1e-12, 7.8182},
      {{{0.02, 150, 2000}}, 1e-5, 0.015266},
      {{{0.01, 1.1, 3000}, {1, 20, 30}, {0.2, 5, 40}}, 1e-6, 3.5399},
      // By numerical inversion of the loss's Laplace transform.
      {{{1e-5, 1, 1000000000}}, 1e-12, 2.8317},
      {{{1e-3, 2, 10000000}}, 1e-12, 12.889},
  };
  for (const auto& [mechanisms, delta, epsilon, renyi_epsilon] : cases) {
    SCOPED_TRACE(epsilon);
    // The recorded values are rounded to five digits.
    EXPECT_GT(PlannedEpsilon(mechanisms, delta), epsilon * (1 - 5e-5));
    EXPECT_LT(PlannedEpsilon(mechanisms, delta), epsilon * 1.01);
    if (renyi_epsilon > 0) {
      EXPECT_NEAR(BestRenyiEpsilon(mechanisms, delta), renyi_epsilon, 1e-4);
    }
  }
}

TEST(AccountantTest, IsExactWithoutSampling) {
  // By mpmath, with 40 digits.
  EXPECT_NEAR(PlannedEpsilon({{1, 2, 2}, {1, 4, 8}}, 1e-5), 4.3771780957, 1e-9);
  EXPECT_NEAR(PlannedEpsilon({{1, 100, 1}}, 1e-12), 0.0607522106, 1e-9);
  EXPECT_NEAR(PlannedEpsilon({{1, 0.25, 100}}, 1e-12), 1080.4583031, 1e-6);
}

TEST(AccountantTest, ComposedDistributionsBoundTheExactFormula) {
  using Neighbour = LossDistribution::Neighbour;
  for (const Neighbour neighbour : {Neighbour::kRemove, Neighbour::kAdd}) {
    for (const double delta : {1e-3, 1e-12, 1e-30}) {
      auto losses = LossDistribution::OfGaussian(1, 100, neighbour, delta);
      for (int64_t steps = 2; steps < 2000000; steps *= 2) {
        losses = losses.Compose(losses);
        const double exact = PlannedEpsilon({{1, 100, steps}}, delta);
        const double bound = losses.Epsilon();
        EXPECT_GE(bound, exact) << steps << " " << delta;
        EXPECT_LT(bound, 1.01 * exact) << steps << " " << delta;
      }
    }
  }
}

TEST(AccountantTest, EpsilonGrowsWithTheSteps) {
  for (const int64_t first : {1, 980, 3930}) {
    double before = 0;
    for (int64_t steps = first; steps < first + 50; ++steps) {
      const double epsilon = PlannedEpsilon({{0.0955, 5.75, steps}}, 5e-10);
      EXPECT_GE(epsilon, before) << steps;
      before = epsilon;
    }
  }
}

TEST(AccountantTest, CalibratedNoiseIsEnoughAndNearlyTheLeast) {
  const std::vector<GaussianSteps> plans[] = {
      {{1, 1, 100}}, {{1.0 / 30, 1, 450}}, {{0.01, 1, 5000}, {1, 10, 30}}};
  for (const std::vector<GaussianSteps>& plan : plans) {
    for (const double epsilon : {0.01, 3.0, 1000.0}) {
      const double factor = CalibrateNoise(plan, epsilon, 1e-5);
      const auto epsilon_at = [&](double by) {
        std::vector<GaussianSteps> scaled = plan;
        for (GaussianSteps& part : scaled) part.noise_multiplier *= by;
        return PlannedEpsilon(scaled, 1e-5);
      };
      EXPECT_LE(epsilon_at(factor), epsilon);
      EXPECT_GT(epsilon_at(0.998 * factor), epsilon);
    }
  }
}

TEST(AccountantTest, RenyiDivergenceMatchesItsIntegral) {
  // By mpmath's quadrature.
  EXPECT_NEAR(RenyiDivergence({0.01, 1.5, 1000}, 8), 0.2331683317, 1e-9);
  EXPECT_NEAR(RenyiDivergence({1e-9, 2, 1}, 2), 2.840254167e-19, 1e-27);
  EXPECT_NEAR(RenyiDivergence({0.5, 0.7, 1}, 32), 31.93755446, 1e-7);
  EXPECT_DOUBLE_EQ(RenyiDivergence({1, 2, 3}, 8), 3);
}

TEST(AccountantTest, HandlesTheEndsOfEachRange) {
  EXPECT_EQ(PlannedEpsilon({}, 1e-5), 0);
  EXPECT_EQ(PlannedEpsilon({{0.1, 0, 0}}, 1e-5), 0);
  EXPECT_EQ(PlannedEpsilon({{0.1, 0, 1}}, 1e-5), kUnbounded);
  EXPECT_EQ(PlannedEpsilon({{0.1, 1e-300, 1}}, 1e-5), kUnbounded);
  EXPECT_EQ(PlannedEpsilon({{0.1, 1, 1}}, 0), kUnbounded);
  EXPECT_EQ(PlannedEpsilon({{0.1, 1e300, 1}}, 1e-5), 0);
  EXPECT_EQ(PlannedEpsilon({{1e-300, 1, 1000}}, 1e-5), 0);
  const GaussianSteps endless = {1e-9, 1, std::numeric_limits<int64_t>::max()};
  EXPECT_EQ(PlannedEpsilon({endless}, 1e-5), BestRenyiEpsilon({endless}, 1e-5));
  EXPECT_EQ(CalibrateNoise({{0.1, 1, 0}}, 1, 1e-5), 1);
  EXPECT_EQ(CalibrateNoise({{1, 1, 1}}, 1e-30, 1e-300), kUnbounded);
}

// The exact delta of one Gaussian mechanism on a Poisson sample, for removing a
// unit, from the threshold test on its output.
double SampledDelta(double q, double z, double epsilon) {
  const auto tail = [](double x) { return std::erfc(x / std::sqrt(2)) / 2; };
  const double ratio = (std::expm1(epsilon) + q) / q;
  const double threshold = z * std::log(ratio) + 0.5 / z;
  return q * (tail(threshold - 1 / z) - ratio * tail(threshold));
}

TEST(AccountantTest, GaussianMuIsTheLeastThatBoundsEveryDelta) {
  constexpr double kSlack = 2.5e-6;
  for (const auto& [q, z] : {std::pair{0.01, 0.6}, {0.2, 1.0}, {0.9, 3.0}}) {
    const auto excess = [q = q, z = z](double mu) {
      double most = -1;
      for (int i = 0; i < 1500; ++i) {
        most = std::max(most, SampledDelta(q, z, i / 100.0) -
                                  SampledDelta(1, 1 / mu, i / 100.0));
      }
      return most;
    };
    const double mu = GaussianMu({{q, z, 1}}, kSlack);
    EXPECT_LE(excess(mu), kSlack) << q;
    EXPECT_GT(excess(0.98 * mu), kSlack) << q;
  }
  EXPECT_DOUBLE_EQ(GaussianMu({{1, 4, 9}, {1, 1, 1}}, kSlack), 1.25);
  EXPECT_EQ(GaussianMu({}, kSlack), 0);
}

TEST(AccountantTest, CalibrationToMuAlsoBoundsTheNamedOrders) {
  const GaussianSteps steps = {0.0016, 1, 1875};
  const auto with_noise = [&](absl::Span<const int32_t> orders) {
    return GaussianSteps{steps.sampling_rate,
                         CalibrateNoiseToMu({steps}, 0.5, 1e-6, orders),
                         steps.steps};
  };
  EXPECT_NEAR(GaussianMu({with_noise({})}, 1e-6), 0.5, 0.005);
  EXPECT_GT(RenyiDivergence(with_noise({}), 12), 100);
  EXPECT_LE(RenyiDivergence(with_noise({3, 12}), 12), 12 * 0.5 * 0.5 / 2);
}

}  // namespace
}  // namespace parley

#include <gtest/gtest.h>

#include <cmath>
#include <vector>

#include "absl/functional/function_ref.h"
#include "modules/papers/analysis/centralized_descent.h"
#include "modules/papers/analysis/implicit_bias_theory.h"
#include "modules/papers/tests/analysis/rows.h"
#include "modules/statistics/math/interval.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

TEST(IntervalTest, IsStudents) {
  // s = √7, and with two degrees of freedom t = p·√(2/(1 − p²)).
  const double half = 0.95 * std::sqrt(2 / (1 - 0.95 * 0.95) * 7 / 3);
  const Interval of = MeanInterval({1, 2, kNoNumber, 6});
  EXPECT_EQ(of.count, 3);
  EXPECT_NEAR(of.low, 3 - half, 1e-9);
  EXPECT_NEAR(of.high, 3 + half, 1e-9);
  EXPECT_NEAR(std::log2(GeometricInterval({2, 4, 64, 0}).high), of.high, 1e-9);
}

TEST(IntervalTest, OneValueShowsNothing) {
  const Interval one = MeanInterval({5});
  EXPECT_EQ(one.mean, 5);
  EXPECT_FALSE(one.has_ends() || one.Above(0) || one.Below(9) || one.Holds(5));
  EXPECT_TRUE(std::isnan(MeanInterval({}).mean));
}

// In 90 to 99 % of 200 draws of so many seeds.
void ExpectCoverage(Interval (*interval)(absl::Span<const double>), int seeds,
                    double truth, absl::FunctionRef<double()> draw) {
  int held = 0;
  std::vector<double> values(seeds);
  for (int i = 0; i < 200; ++i) {
    for (double& value : values) value = draw();
    held += interval(values).Holds(truth);
  }
  EXPECT_GE(held, 180) << seeds << " seeds";
  EXPECT_LE(held, 198) << seeds << " seeds";
}

TEST(IntervalTest, CoversAKnownMean) {
  Rng rng(1, "coverage");
  for (const int seeds : {2, 3, 10}) {
    ExpectCoverage(MeanInterval, seeds, 4, [&] { return 4 + rng.Normal(); });
    ExpectCoverage(GeometricInterval, seeds, 4,
                   [&] { return 4 * std::exp(2 * rng.Normal()); });
  }
}

// These are not normal. The truth is the mean of all data sets that are drawn
// from.
TEST(IntervalTest, CoversSlopeAndGapOfDescentOverDataSets) {
  std::vector<double> slopes, gaps;
  for (uint64_t seed = 1; seed <= 300; ++seed) {
    const SignedRows rows = Signed(Noise(24, 40, seed));
    ASSERT_OK_AND_ASSIGN(const MaxMargin svm, FindMaxMargin(rows));
    CentralizedDescent descent(rows, std::vector<double>(24, 1.0 / 24),
                               std::vector<double>(40), {});
    ASSERT_OK(descent.Take(100, std::log(0.5)));
    const double before = DirectionGap(descent.w(), svm.w);
    ASSERT_OK(descent.Take(900, std::log(0.5)));
    gaps.push_back(DirectionGap(descent.w(), svm.w));
    slopes.push_back((1 / gaps.back() - 1 / before) / std::log(10));
  }
  Rng rng(1, "data sets");
  for (const int seeds : {3, 10}) {
    ExpectCoverage(MeanInterval, seeds, MeanInterval(slopes).mean,
                   [&] { return slopes[rng.Below(slopes.size())]; });
    ExpectCoverage(GeometricInterval, seeds, GeometricInterval(gaps).mean,
                   [&] { return gaps[rng.Below(gaps.size())]; });
  }
}

}  // namespace
}  // namespace parley

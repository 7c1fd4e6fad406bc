#include "common/privacy/discrete_gaussian.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <numbers>
#include <vector>

#include "common/privacy/crypto.h"
#include "gtest/gtest.h"

namespace parley {
namespace {

using Method = DiscreteGaussian::Method;

KeyStream SamplerStream() { return KeyStream(Sha256("seed"), "sampler"); }

// Returns by how many of its standard deviations Pearson's statistic exceeds
// its mean. The bins at both ends take the tails.
double ChiSquareExcess(int deviation, int draws, int last_bin, Method method) {
  KeyStream random = SamplerStream();
  DiscreteGaussian sampler(deviation, random, method);
  const auto bin = [&](int64_t x) {
    return std::clamp<int64_t>(x, -last_bin, last_bin) + last_bin;
  };
  std::vector<double> seen(2 * last_bin + 1);
  for (int i = 0; i < draws; ++i) ++seen[bin(sampler.Next())];
  std::vector<double> weights(seen.size());
  double total = 0;
  for (int x = -12 * deviation; x <= 12 * deviation; ++x) {
    const double weight = std::exp(-0.5 * x * x / deviation / deviation);
    weights[bin(x)] += weight;
    total += weight;
  }
  double statistic = 0;
  for (size_t i = 0; i < seen.size(); ++i) {
    const double expected = draws * weights[i] / total;
    statistic += (seen[i] - expected) * (seen[i] - expected) / expected;
  }
  return (statistic - 2 * last_bin) / std::sqrt(4.0 * last_bin);
}

TEST(DiscreteGaussianTest, FollowsTheExactProbabilities) {
  for (const int deviation : {1, 2, 3, 7, 64, 301}) {
    EXPECT_LT(
        ChiSquareExcess(deviation, 4000000, 9 * deviation / 2, Method::kFast),
        4)
        << deviation;
  }
}

TEST(DiscreteGaussianTest, UnlimitedPrecisionFollowsThemToo) {
  for (const int deviation : {1, 5}) {
    EXPECT_LT(ChiSquareExcess(deviation, 30000, 3 * deviation,
                              Method::kUnlimitedPrecisionOnly),
              4)
        << deviation;
  }
}

// The slow method reads more of the stream, but only after the words that both
// have read ahead. These suffice for 400 numbers.
TEST(DiscreteGaussianTest, BothMethodsAcceptTheSamePoints) {
  for (const int64_t deviation :
       {int64_t{1}, int64_t{6}, int64_t{100003}, int64_t{1} << 32}) {
    for (const char* label : {"a", "b", "c", "d", "e", "f", "g", "h"}) {
      KeyStream first(Sha256("seed"), label);
      KeyStream second(Sha256("seed"), label);
      DiscreteGaussian fast(deviation, first);
      DiscreteGaussian slow(deviation, second, Method::kUnlimitedPrecisionOnly);
      for (int i = 0; i < 300; ++i) ASSERT_EQ(fast.Next(), slow.Next());
    }
  }
}

TEST(DiscreteGaussianTest, HasNormalMomentsAndTailsAtLargeDeviations) {
  constexpr int kDraws = 10000000;
  for (const int64_t deviation :
       {int64_t{131071}, DiscreteGaussian::kMaxDeviation}) {
    SCOPED_TRACE(deviation);
    KeyStream random = SamplerStream();
    DiscreteGaussian sampler(deviation, random);
    double sum = 0, squares = 0, fourths = 0, odd = 0;
    std::vector<double> by_halves(11);
    for (int i = 0; i < kDraws; ++i) {
      const int64_t integer = sampler.Next();
      const double x = static_cast<double>(integer) / deviation;
      sum += x;
      squares += x * x;
      fourths += x * x * x * x;
      odd += integer & 1;
      ++by_halves[std::min(static_cast<int>(2 * std::abs(x)), 10)];
    }
    const double error = 4 / std::sqrt(kDraws);
    EXPECT_NEAR(sum / kDraws, 0, error);
    EXPECT_NEAR(squares / kDraws, 1, error * std::sqrt(2));
    EXPECT_NEAR(fourths / kDraws, 3, error * std::sqrt(96));
    EXPECT_NEAR(odd / kDraws, 0.5, error / 2);
    double beyond = 0;
    for (int half = 10; half > 0; --half) {
      beyond += by_halves[half];
      const double expected =
          kDraws * std::erfc(half / 2.0 / std::numbers::sqrt2);
      EXPECT_NEAR(beyond, expected, 4 * std::sqrt(expected)) << half;
    }
  }
}

TEST(GaussianGraphTest, BoundsEncloseTheValueClosely) {
  for (const uint64_t deviation :
       {uint64_t{1}, uint64_t{999}, (uint64_t{1} << 40) - 1}) {
    for (const int doublings : {0, 9}) {
      const GaussianGraph graph = {deviation, uint64_t{1} << 50, doublings};
      const double peak = std::ldexp(1, 50 + doublings);
      for (uint64_t x = 0; x < 10 * deviation; x += 1 + deviation / 1000) {
        const double ratio = static_cast<double>(x) / deviation;
        const double value = peak * std::exp(-ratio * ratio / 2);
        const auto [lower, upper] = graph.At(x);
        ASSERT_LE(lower, value) << x;
        ASSERT_GE(upper, value) << x;
        ASSERT_LE(upper - lower, peak * 0x1p-36) << x;
      }
    }
  }
}

TEST(GaussianGraphTest, DecidesTheCellThatTheGraphCrosses) {
  // By mpmath, 2^202 exp(-(100 / 7)^2 / 2) is 31066738699297251.775.
  const GaussianGraph graph = {7, uint64_t{1} << 62, 140};
  constexpr uint64_t kCell = 31066738699297251;
  KeyStream random = SamplerStream();
  EXPECT_TRUE(graph.IsAbove(100, kCell - 1, random));
  EXPECT_FALSE(graph.IsAbove(100, kCell + 1, random));
  int above = 0;
  for (int i = 0; i < 1000; ++i) above += graph.IsAbove(100, kCell, random);
  EXPECT_NEAR(above, 775, 60);
}

}  // namespace
}  // namespace parley

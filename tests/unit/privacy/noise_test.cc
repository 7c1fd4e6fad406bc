#include "common/privacy/noise.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstdint>
#include <limits>
#include <vector>

#include "common/model/parameters.h"
#include "common/privacy/crypto.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace parley {
namespace {

KeyStream NoiseStream() { return KeyStream(Sha256("seed"), "noise"); }

// Expects the mean and the deviation within four standard errors.
template <typename T>
void ExpectNormal(const std::vector<T>& values, double mean, double deviation) {
  const auto count = static_cast<double>(values.size());
  double sum = 0, squares = 0;
  for (const T value : values) {
    const double x = (static_cast<double>(value) - mean) / deviation;
    sum += x;
    squares += x * x;
  }
  EXPECT_NEAR(sum / count, 0, 4 / std::sqrt(count));
  EXPECT_NEAR(squares / count, 1, 4 * std::sqrt(2 / count));
}

// Returns the integers for `numbers`, always with the same noise.
std::vector<int64_t> Integers(const GaussianMechanism& mechanism,
                              const std::vector<float>& numbers) {
  ParameterVector sum(DType::kFloat32, std::ssize(numbers));
  std::copy(numbers.begin(), numbers.end(), sum.As<float>().begin());
  KeyStream random = NoiseStream();
  NoiseToIntegers(mechanism, random, sum);
  std::vector<int64_t> integers;
  for (const float word : sum.As<float>()) {
    integers.push_back(std::bit_cast<int32_t>(word));
  }
  return integers;
}

template <typename T, typename Integer>
void ExpectSharesToAddUp() {
  constexpr int kElements = 50000;
  const GaussianMechanism mechanism = {
      0.5, 2, 100, {.sharers = 6, .clients = 10}};
  KeyStream random = NoiseStream();
  std::vector<double> total(kElements);
  for (int client = 0; client < 10; ++client) {
    ParameterVector sum(DTypeOf<T>(), kElements);
    std::fill_n(sum.As<T>().begin(), kElements, client - 6.25);
    const double step = NoiseToIntegers(mechanism, random, sum);
    for (int i = 0; i < kElements; ++i) {
      total[i] += step * std::bit_cast<Integer>(sum.As<T>()[i]);
    }
  }
  ExpectNormal(total, -17.5, std::sqrt(10.0 / 6));
}

TEST(NoiseTest, SharesAddUp) {
  ExpectSharesToAddUp<float, int32_t>();
  ExpectSharesToAddUp<double, int64_t>();
}

TEST(NoiseTest, AddNoiseAddsAllOfIt) {
  const GaussianMechanism mechanism = {
      3, 0.5, 1e6, {.sharers = 4, .clients = 5}};
  KeyStream random = NoiseStream();
  std::vector<float> floats(100000, -7.5f);
  AddNoise(mechanism, random, absl::MakeSpan(floats));
  ExpectNormal(floats, -7.5, 1.5);
  std::vector<double> doubles(100000, 1e7);
  AddNoise(mechanism, random, absl::MakeSpan(doubles));
  ExpectNormal(doubles, 1e7, 1.5);
}

TEST(NoiseTest, CountsGetAShare) {
  KeyStream random = NoiseStream();
  std::vector<int64_t> counts(100000, 9 * kCountScale);
  NoiseCounts({2, 3, 1, {.sharers = 4, .clients = 6}}, random,
              absl::MakeSpan(counts));
  ExpectNormal(counts, 9 * kCountScale, 3 * kCountScale);
}

TEST(NoiseTest, CountsAreDroppedIfTheirNoiseIsTooLargeToDraw) {
  std::vector<int64_t> counts[] = {{0}, {int64_t{1} << 50}};
  for (std::vector<int64_t>& one : counts) {
    KeyStream random = NoiseStream();
    NoiseCounts({.noise_multiplier = 1e12}, random, absl::MakeSpan(one));
  }
  EXPECT_EQ(counts[0], counts[1]);
}

TEST(NoiseTest, EveryGridIsPrivateAndFitsItsWords) {
  for (const int bits : {32, 64}) {
    for (const double multiplier : {1e-9, 0.7, 50.0, 1e5, 1e15}) {
      for (const double units : {0.01, 200.0, 1e9}) {
        for (const int clients : {1, 10, 1000000}) {
          for (const int64_t elements : {1, 159010, 2000000000}) {
            const int sharers = std::max(1, 2 * clients / 3);
            const NoiseGrid grid = ChooseGrid(
                {0.3, multiplier, units, {sharers, clients}}, elements, bits);
            const double deviation = grid.deviation;
            ASSERT_GE(grid.box, 0);
            ASSERT_GT(grid.steps_in_one, 0);
            ASSERT_LT(clients * (grid.box + 12 * deviation),
                      std::ldexp(1, bits - 1));
            if (grid.box == 0) continue;  // The result is only noise.
            const double sensitivity =
                0.3 * grid.steps_in_one + std::sqrt(elements);
            ASSERT_GE(std::sqrt(sharers * (deviation * deviation - 16)),
                      multiplier * sensitivity * (1 - 1e-15));
          }
        }
      }
    }
  }
}

TEST(NoiseTest, OrdinaryGridIsFineAndWide) {
  const NoiseGrid grid = ChooseGrid({1, 1.26, 200, {6, 10}}, 159010, 32);
  EXPECT_GT(grid.deviation, 100000);
  EXPECT_LT(grid.deviation / grid.steps_in_one, 1.002 * 1.26 / std::sqrt(6));
  EXPECT_GT(grid.box / grid.steps_in_one, 3.99 * 200);
}

TEST(NoiseTest, HugeNumbersAreBoxedAndOthersCountAsZero) {
  constexpr float kInfinity = std::numeric_limits<float>::infinity();
  const GaussianMechanism mechanism = {1, 1, 20, {2, 3}};
  const auto box = static_cast<int64_t>(ChooseGrid(mechanism, 5, 32).box);
  std::vector<int64_t> expected = Integers(mechanism, {0, 0, 0, 0, 0});
  expected[0] += box;
  expected[1] -= box;
  EXPECT_EQ(Integers(mechanism, {3e38f, -1e5f, kInfinity, -kInfinity, NAN}),
            expected);
}

TEST(NoiseTest, OnlyNoiseIsSentIfNoGridFits) {
  const GaussianMechanism mechanism = {1, 1e12, 20, {2, 3}};
  EXPECT_EQ(Integers(mechanism, {1e30f, -5}), Integers(mechanism, {0, 0}));
}

// A repeat of the same work must give the same bits on every CPU. These
// integers were recorded from this implementation.
TEST(NoiseTest, MatchesRecordedIntegers) {
  EXPECT_THAT(Integers({1, 1.26, 200, {6, 10}}, {0, 1, -2.5f, 100}),
              testing::ElementsAre(-239458, 252804, -1058737, 26850735));
}

}  // namespace
}  // namespace parley

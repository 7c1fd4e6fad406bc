#include "modules/tables/prepare/quantiles.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <vector>

#include "common/base/random.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

constexpr double kError = 1.0 / 256;

std::vector<double> Numbers(uint64_t seed, int n) {
  Rng rng(seed, "numbers", 0, "test");
  std::vector<double> numbers;
  for (int i = 0; i < n; ++i) {
    numbers.push_back(std::exp(3 * rng.Uniform()) * (rng.Uniform() - 0.3));
  }
  return numbers;
}

// As numpy.quantile has it, by sorting.
double Sorted(std::vector<double> numbers, double share) {
  std::sort(numbers.begin(), numbers.end());
  const double at = share * static_cast<double>(numbers.size() - 1);
  const auto below = static_cast<size_t>(at);
  const size_t above = std::min(below + 1, numbers.size() - 1);
  return numbers[below] +
         (at - std::floor(at)) * (numbers[above] - numbers[below]);
}

TEST(QuantilesTest, AreOffByLittleWhateverTheNumbersAre) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    const std::vector<double> numbers = Numbers(seed, 5000);
    Quantiles quantiles;
    for (const double x : numbers) quantiles.Add(x);
    EXPECT_EQ(quantiles.rows(), 5000);
    for (const double share : {0.01, 0.25, 0.5, 0.75, 0.99}) {
      const double right = Sorted(numbers, share);
      // Between the neighbours of a rank, too.
      EXPECT_NEAR(quantiles.At(share), right, std::fabs(right) * kError + 0.005)
          << "seed " << seed << ", share " << share;
    }
  }
}

TEST(QuantilesTest, AddUpInAnyOrder) {
  const std::vector<double> numbers = Numbers(1, 3000);
  std::vector<v1::Quantiles> told;
  Quantiles all;
  for (int site = 0; site < 3; ++site) {
    Quantiles one;
    for (int i = site * 1000; i < (site + 1) * 1000; ++i) {
      one.Add(numbers[i]);
      all.Add(numbers[i]);
    }
    told.push_back(one.ToProto(1));
  }
  for (const double share : {0.1, 0.5, 0.9}) {
    Quantiles one, other;
    for (const int site : {0, 1, 2}) EXPECT_OK(one.Add(told[site]));
    for (const int site : {2, 0, 1}) EXPECT_OK(other.Add(told[site]));
    EXPECT_EQ(one.At(share), all.At(share));
    EXPECT_EQ(other.At(share), all.At(share));
  }
}

TEST(QuantilesTest, TellOfNoPlaceWithFewRows) {
  const std::vector<double> numbers = Numbers(1, 2000);
  Quantiles quantiles;
  for (const double x : numbers) quantiles.Add(x);
  const v1::Quantiles told = quantiles.ToProto(10);
  int64_t rows = 0;
  for (const v1::Quantiles::Level& level : told.level()) {
    for (const int64_t count : level.rows()) {
      EXPECT_GE(count, 10);
      rows += count;
    }
  }
  EXPECT_GT(rows, 1980);
  Quantiles merged;
  EXPECT_OK(merged.Add(told));
  EXPECT_NEAR(merged.At(0.5), Sorted(numbers, 0.5), 0.1);
}

TEST(QuantilesTest, RefuseWhatIsNone) {
  const auto refuses = [](auto change) {
    Quantiles quantiles;
    quantiles.Add(1);
    quantiles.Add(2);
    v1::Quantiles told = quantiles.ToProto(1);
    change(told.mutable_level(0));
    Quantiles merged;
    EXPECT_FALSE(merged.Add(told).ok());
    EXPECT_EQ(merged.rows(), 0);
  };
  refuses([](auto* level) { level->add_step(1); });
  refuses([](auto* level) { level->set_rows(0, 0); });
  refuses([](auto* level) { level->set_rows(0, -5); });
  refuses([](auto* level) { level->set_rows(0, int64_t{1} << 62); });
  refuses([](auto* level) { level->set_step(0, 1 << 30); });
  refuses([](auto* level) { level->set_step(1, -1); });
}

}  // namespace
}  // namespace parley

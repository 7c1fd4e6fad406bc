// The arithmetic of the secure sum: shares, graphs, integers and tallies.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cmath>
#include <numeric>

#include "common/base/random.h"
#include "common/measures/model_measures.h"
#include "common/privacy/crypto.h"
#include "common/privacy/fixed_point.h"
#include "common/privacy/masks.h"
#include "common/privacy/measures_tally.h"
#include "common/privacy/sum_graph.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

TEST(Shamir, AnyThresholdOfSharesRecoversTheKeyAndFewerDoNot) {
  const std::vector<uint32_t> holders = {0, 1, 5, 99, 999'999};
  for (const std::string& key :
       {RandomKey(), std::string(32, '\xff'), std::string(32, '\0')}) {
    const std::vector<std::string> shares = SplitKey(key, 3, holders);
    KeyCombiner combiner;
    for (uint32_t subset = 1; subset < 32; ++subset) {
      KeyShares some;
      for (size_t i = 0; i < holders.size(); ++i) {
        if ((subset >> i & 1) != 0) some[holders[i]] = shares[i];
      }
      EXPECT_EQ(combiner.Combine(some) == key, some.size() >= 3) << subset;
    }
  }
}

// The probability of drawing from `low` to `high` of `marked` among `all`.
double Hypergeometric(int all, int marked, int draws, int low, int high) {
  const auto log_choose = [](int n, int k) {
    return std::lgamma(n + 1) - std::lgamma(k + 1) - std::lgamma(n - k + 1);
  };
  double sum = 0;
  for (int x = std::max(low, draws - (all - marked));
       x <= std::min(high, marked); ++x) {
    sum +=
        std::exp(log_choose(marked, x) + log_choose(all - marked, draws - x) -
                 log_choose(all, draws));
  }
  return sum;
}

TEST(SumGraph, SparseGraphsMeetTheBoundsOfBellEtAl) {
  for (const int n : {101, 300, 1000, 1001, 10'000, 10'001, 1'000'000}) {
    const auto [size, k, t, survivors] = SumGraph::Of(n);
    const double exposed = Hypergeometric(n - 1, n / 20, k, t, k) +
                           std::pow(0.05 + 1 / 3.0, k / 2);
    EXPECT_LT(n * exposed, 0x1p-40) << n;
    EXPECT_LT(n * Hypergeometric(n - 1, survivors - 1, k, 0, t - 1), 0x1p-20);
  }
}

TEST(SumGraph, NeighboursAreMutual) {
  for (const int n : {3, 4, 100, 101, 150}) {
    const SumGraph graph = SumGraph::Of(n);
    for (int i = 0; i < n; ++i) {
      const std::vector<uint32_t> around = graph.Around(i);
      ASSERT_EQ(std::set(around.begin(), around.end()).size(),
                graph.degree + 1);
      for (const uint32_t j : around) {
        ASSERT_TRUE(std::ranges::binary_search(graph.Around(j), i));
      }
    }
  }
}

template <typename T>
void CheckExtremeSums() {
  const DType dtype = DTypeOf<T>();
  const SumLayout layout = {dtype, 70, 1, {{0, 70, 0}}};
  for (const int clients : {3, 4, 7, 8, 127}) {
    const v1::SumScale scale = ScaleFor(2, clients, dtype);
    ASSERT_TRUE(IsValidScale(scale, dtype));
    ParameterVector sum(dtype, 70);
    for (int i = 0; i < clients; ++i) {
      ParameterVector update(dtype, 70);
      update.As<T>()[0] = i == 0 ? std::numeric_limits<T>::max() : 2;
      update.As<T>()[69] = -update.As<T>()[0];
      const double largest = LargestIn(layout, 0, update);
      EXPECT_EQ(ToIntegers(layout, 0, scale, 2, largest, update), i > 0);
      AddIntegers(dtype, 70, update.data(), sum.data());
    }
    std::vector<double> total(70);
    FromIntegers(sum, 0, std::ldexp(1, scale.step()), absl::MakeSpan(total));
    EXPECT_NEAR(total[0], 4 * clients, 1e-9);
    EXPECT_NEAR(total[69], -4 * clients, 1e-9);
  }
}

TEST(FixedPoint, SumsAtAndBeyondTheLimitDoNotOverflow) {
  CheckExtremeSums<float>();
  CheckExtremeSums<double>();
}

TEST(FixedPoint, RoundsTiesToEven) {
  const SumLayout layout = {DType::kFloat32, 40, 1, {{0, 40, 0}}};
  v1::SumScale scale;
  scale.set_limit(8);
  ParameterVector x(DType::kFloat32, 40);
  std::iota(x.As<float>().begin(), x.As<float>().end(), -19.5F);
  ASSERT_TRUE(ToIntegers(layout, 0, scale, 1, 19.5, x));
  std::vector<double> rounded(40);
  FromIntegers(x, 0, 1, absl::MakeSpan(rounded));
  for (int i = 0; i < 40; ++i) EXPECT_EQ(rounded[i], std::nearbyint(i - 19.5));
}

TEST(FixedPoint, TheLimitFollowsTheLargestExponent) {
  EXPECT_EQ(NextLimit(CountExponent(4, 2, nullptr), nullptr), 3 + 4);
  const v1::SumScale scale = ScaleFor(7, 3, DType::kFloat32);
  EXPECT_EQ(NextLimit(CountExponent(3, 3, &scale), &scale), 4 + 4);
  EXPECT_EQ(NextLimit(CountExponent(3, 0, &scale), &scale), 7);
  EXPECT_EQ(NextLimit(CountExponent(1e9, 1e308, &scale), &scale), 7 + 31);
  EXPECT_EQ(NextLimit(CountExponent(1, 1e-99, &scale), &scale), 7 - 32);
}

TEST(Tally, AddsRealNumbersExactlyUnderMasks) {
  Tally sum;
  uint32_t member = 0;
  for (const double x : {-1e300, 5e-324, 1e300, -3.25}) {
    ExactSum real;
    real.Add(x);
    Tally term;
    term.SetReals("x", {real});
    Masks masks("binding");
    masks.AddPair(Sha256("secret"), member, member ^ 1);
    masks.Apply(term);
    term = Tally::FromProto(term.ToProto()).value();
    member++ == 0 ? void(sum = term) : sum.Add(term);
  }
  ExactSum total = sum.Reals("x").at(0);
  total.Add(3.25);
  EXPECT_EQ(total.ToDouble(), 5e-324);
}

TEST(MeasuresTally, PooledMeasuresMatchThoseOfAllRows) {
  for (const int classes : {0, 2, 10, 40}) {
    Rng rng(1, "", classes, "measures");
    ModelMeasures all;
    Tally sum;
    for (int site = 0; site < 3; ++site) {
      ModelMeasures own;
      for (int row = 0; row < 500; ++row) {
        std::vector<double> p(std::max(classes, 1));
        const auto target = static_cast<double>(rng.Below(p.size()));
        for (double& x : p) x = std::exp(8 * rng.Uniform());
        p[static_cast<size_t>(target)] *= 9;
        const double total = classes == 0 ? 1 : std::reduce(p.begin(), p.end());
        for (double& x : p) x /= total;
        const double said =
            classes == 0
                ? p[0]
                : static_cast<double>(std::ranges::max_element(p) - p.begin());
        own.Add(
            Predictions<double>{1, std::ssize(p), p.data(), &said, &target});
      }
      all.Merge(own);
      Tally term;
      ASSERT_OK(TallyMeasures(own.ToBytes(), classes, term));
      site == 0 ? void(sum = term) : sum.Add(term);
    }
    ASSERT_OK_AND_ASSIGN(const std::string bytes,
                         MeasuresOfTally(sum, classes));
    ASSERT_OK_AND_ASSIGN(const auto pooled,
                         ModelMeasures::FromBytes(bytes, classes));
    EXPECT_EQ(pooled.confusion(), all.confusion());
    std::map<std::string, double> numbers = pooled.Numbers();
    std::map<std::string, double> expected = all.Numbers();
    ASSERT_FALSE(expected.empty());
    for (const auto& [name, value] : all.Numbers()) {
      if (name.ends_with("_error")) continue;
      const double bound = numbers[name + "_error"] + expected[name + "_error"];
      EXPECT_NEAR(numbers.at(name), value, bound) << name << " " << classes;
    }
    EXPECT_LT(numbers["auc_error"], 0.01);
    EXPECT_EQ(numbers.contains("calibration_error"), classes == 2);
    EXPECT_NEAR(numbers["calibration_error"], expected["calibration_error"],
                0.005);  // A secure sum has coarser bins.
  }
}

}  // namespace
}  // namespace parley

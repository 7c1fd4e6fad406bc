#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/aggregators/strategy_aggregator.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/strategies/aggregations.h"
#include "tests/unit/strategies/updates.h"

namespace parley {
namespace {

using ::testing::ElementsAre;

std::unique_ptr<Strategy> FedAvg() {
  return *MakeStrategy([] {
    v1::Aggregation config;
    config.mutable_fed_avg();
    return config;
  }());
}

TEST(Aggregator, WeightsByExamplesInEveryEncoding) {
  const int64_t n = 100003;
  const auto strategy = FedAvg();
  ThreadPool pool(3);
  for (v1::Encoding encoding :
       {v1::ENCODING_FLOAT64, v1::ENCODING_FLOAT32, v1::ENCODING_BFLOAT16}) {
    std::vector<TestUpdate> updates;
    for (int k = 0; k < 5; ++k) {
      updates.emplace_back(RandomValues(k, n), 10 * k + 3, encoding);
    }
    StrategyAggregator aggregator(strategy.get(), OneTensor(n), &pool);
    for (const TestUpdate& u : updates) aggregator.Accumulate(u.View());
    const std::vector<double> got = Collect(aggregator, n);
    for (int64_t i = 0; i < n; ++i) {
      double sum = 0;  // exact: sixty-fourths times small integers
      for (const TestUpdate& u : updates) sum += u.weight() * u[i];
      ASSERT_EQ(got[i], sum / 115) << i << " " << v1::Encoding_Name(encoding);
    }
  }
}

TEST(Aggregator, NeitherThreadsNorSettlingChangeABit) {
  const int64_t n = 200001;
  const auto strategy = FedAvg();
  const ParameterSpec spec = *ParameterSpec::Create(
      DType::kFloat32, {{"odd", {5}, MergeRule::kMean},
                        {"count", {3}, MergeRule::kCopy},
                        {"rest", {n - 8}, MergeRule::kMean}});
  std::vector<TestUpdate> updates;
  for (int k = 0; k < 4; ++k) {
    Rng rng(k, "bits");
    std::vector<double> values(n);
    for (double& value : values) value = rng.Normal();
    updates.emplace_back(std::move(values), 1 + k / 3.0);
  }
  std::vector<std::vector<double>> results;
  for (int threads : {0, 1, 2, 4}) {
    std::unique_ptr<ThreadPool> pool;
    if (threads > 0) pool = std::make_unique<ThreadPool>(threads);
    StrategyAggregator aggregator(strategy.get(), spec, pool.get());
    for (int settle_every : {100, 4, 3, 2, 1}) {
      for (int k = 0; k < 4; ++k) {
        aggregator.Accumulate(updates[k].View());
        if ((k + 1) % settle_every == 0) aggregator.Settle();
      }
      results.push_back(Collect(aggregator, n));
    }
  }
  for (const auto& result : results) EXPECT_EQ(result, results[0]);
}

TEST(Aggregator, AlreadyWeightedCountsTheSame) {
  const auto strategy = FedAvg();
  StrategyAggregator aggregator(strategy.get(), OneTensor(2), nullptr);
  const TestUpdate plain({1, 2}, 49);
  const TestUpdate weighted({3 * 7, -7}, 7, v1::ENCODING_FLOAT64, true);
  aggregator.Accumulate(plain.View());
  aggregator.Accumulate(weighted.View());
  EXPECT_THAT(Collect(aggregator, 2),
              ElementsAre((49 * 1 + 7 * 3) / 56.0, (49 * 2 - 7) / 56.0));
}

TEST(Aggregator, CopyTakesTheFirstClientsValueForEveryStrategy) {
  const ParameterSpec spec = *ParameterSpec::Create(
      DType::kFloat64,
      {{"w", {1}, MergeRule::kMean}, {"steps", {}, MergeRule::kCopy}});
  for (const v1::Aggregation& config : EveryAggregation("strategy")) {
    ASSERT_OK_AND_ASSIGN(const auto strategy, MakeStrategy(config));
    StrategyAggregator aggregator(strategy.get(), spec, nullptr);
    const TestUpdate a({1, 7 * 5}, 5, v1::ENCODING_FLOAT64, true);
    const TestUpdate b({3, 9}, 5);
    aggregator.Accumulate(a.View());
    aggregator.Accumulate(b.View());
    std::vector<MergeRule> rules;
    double copied = 0;
    ASSERT_OK(aggregator.Report(
        {}, [&](MergeRule rule, int64_t, absl::Span<const double> change) {
          rules.push_back(rule);
          if (rule == MergeRule::kCopy) copied = change[0];
        }));
    EXPECT_THAT(rules, ElementsAre(MergeRule::kMean, MergeRule::kCopy));
    EXPECT_EQ(copied, 7) << config.ShortDebugString();
  }
}

}  // namespace
}  // namespace parley

// The strategies that measure whole updates, and the bound on their norm. The
// Python package's tests compare whole runs with NumPy versions of the papers.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <deque>
#include <numeric>

#include "common/config/local_options.h"
#include "common/features/rules/strategy_rules.h"
#include "common/model/local_solver.h"
#include "common/model/shared_loss.h"
#include "server/strategies/builtin_strategies.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/config/run_errors.h"
#include "tests/unit/strategies/updates.h"

namespace parley {
namespace {

using ::testing::DoubleNear;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Pointwise;
using Numbers = std::vector<double>;

v1::RunConfig RunWith(const std::string& aggregation,
                      std::vector<std::string> settings = {}) {
  settings.insert(settings.begin(), "data.partition.parts=20");
  const auto config = LoadRunText(
      absl::StrCat(kGood, "aggregation { ", aggregation, " }"), "x", settings);
  EXPECT_OK(config);
  return config.value_or(v1::RunConfig());
}

struct Sent {
  Numbers change;
  double examples = 1;
  double steps = 1;
  double loss = 1;
  bool already_weighted = false;
};

struct Layout {
  std::vector<TensorSpec> tensors = {};  // Default: one MEAN tensor.
  std::vector<ElementRange> buffers = {};
  int threads = 1;
  size_t settle_every = 0;
};

// Aggregates twice, which shows that a round leaves nothing behind.
Numbers AggregateOf(const std::string& aggregation,
                    const std::vector<Sent>& all, const Layout& layout = {}) {
  const v1::Aggregation config = RunWith(aggregation).aggregation();
  const auto strategy = *MakeStrategy(config);
  const int64_t n = std::ssize(all[0].change);
  ThreadPool pool(layout.threads);
  StrategyAggregator aggregator(
      strategy.get(),
      layout.tensors.empty()
          ? OneTensor(n)
          : *ParameterSpec::Create(DType::kFloat64, layout.tensors),
      &pool, layout.buffers, config.max_update_norm());
  const auto round = [&] {
    for (size_t k = 0; k < all.size(); ++k) {
      v1::UpdateReady header;
      header.set_weight(all[k].examples);
      header.set_already_weighted(all[k].already_weighted);
      (*header.mutable_scalars())[kEffectiveSteps] = all[k].steps;
      (*header.mutable_scalars())[kStartLoss] = all[k].loss;
      aggregator.Accumulate(
          {header, v1::ENCODING_FLOAT64,
           reinterpret_cast<const char*>(all[k].change.data())});
      if (aggregator.settles() && layout.settle_every > 0 &&
          (k + 1) % layout.settle_every == 0) {
        aggregator.Settle();
      }
    }
    return Collect(aggregator, n);
  };
  Numbers result = round();
  EXPECT_EQ(round(), result);
  return result;
}

std::vector<Sent> RandomUpdates(int count, int64_t n) {
  Rng rng(7, "updates");
  std::vector<Sent> all;
  for (int k = 0; k < count; ++k) {
    Sent& sent = all.emplace_back(
        Sent{Numbers(n), 3.0 + k, 1.0 + k % 4, 0.1 + rng.Uniform()});
    for (double& x : sent.change) x = rng.Uniform() - 0.5;
  }
  return all;
}

TEST(UpdateGeometry, MatchesPlainLoopsAcrossTilesAndBlocks) {
  std::deque<TestUpdate> updates;
  std::vector<UpdateView> views;
  for (int k = 0; k < 19; ++k) {
    const v1::Encoding encoding =
        k % 2 == 0 ? v1::ENCODING_FLOAT32 : v1::ENCODING_BFLOAT16;
    updates.emplace_back(RandomValues(k, 2500), 1, encoding);
    views.push_back({encoding, updates.back().View().data});
  }
  ThreadPool pool(3);
  UpdateGeometry geometry(&pool);
  geometry.AddElements(0, 100);
  geometry.AddElements(200, 2500);
  const auto distances = geometry.SquaredDistances(views);
  for (size_t a = 0; a < views.size(); ++a) {
    for (size_t b = 0; b < views.size(); ++b) {
      double expected = 0;  // It is exact for these values.
      for (int i = 0; i < 2500; i += i == 99 ? 101 : 1) {
        expected += std::pow(updates[a][i] - updates[b][i], 2);
      }
      ASSERT_EQ(distances[a][b], expected) << a << " " << b;
    }
  }
}

TEST(WholeUpdates, ResultsDoNotDependOnThreadsOrSettling) {
  const std::vector<Sent> all = RandomUpdates(9, 70001);
  for (const char* rule : {"krum { faulty: 2 keep: 3 }", "bulyan { faulty: 1 }",
                           "geometric_median {}", "fed_nova {}",
                           "q_fed_avg { q: 2 }", "max_update_norm: 76.4"}) {
    const Numbers expected = AggregateOf(rule, all);
    EXPECT_TRUE(AggregateOf(rule, all, {.threads = 4, .settle_every = 1}) ==
                expected)
        << rule;
  }
}

TEST(WholeUpdates, NeutralSettingsGiveTheBitsOfTheMeans) {
  std::vector<Sent> all = RandomUpdates(9, 3001);
  const Numbers uniform = AggregateOf("uniform {}", all);
  EXPECT_EQ(AggregateOf("q_fed_avg { q: 0 }", all), uniform);
  EXPECT_EQ(AggregateOf("krum { faulty: 0 keep: 9 }", all), uniform);
  EXPECT_THAT(AggregateOf("bulyan { faulty: 0 }", all),
              Pointwise(DoubleNear(1e-15), uniform));
  const Numbers fed_avg = AggregateOf("", all);
  EXPECT_EQ(AggregateOf("max_update_norm: 1000", all), fed_avg);
  EXPECT_NE(AggregateOf("fed_nova {}", all), fed_avg);
  for (Sent& sent : all) sent.steps = 7.3;
  EXPECT_EQ(AggregateOf("fed_nova {}", all), fed_avg);
}

TEST(WholeUpdates, RobustRulesSurviveHugeValuesAndClaimedWeights) {
  for (const char* rule :
       {"krum { faulty: 2 }", "krum { faulty: 2 keep: 9 }",
        "bulyan { faulty: 2 }", "geometric_median {}", "median {}"}) {
    for (const double huge : {1e6, 3e38, 1e154, 1.7e308}) {
      for (const double examples : {1e9, 1e-300}) {
        std::vector<Sent> all = RandomUpdates(11, 40);
        all[0] = all[5] = {.change = Numbers(40, huge),
                           .examples = examples,
                           .already_weighted = examples < 1};
        all[5].change[3] = -huge;
        for (const double x : AggregateOf(rule, all)) {
          ASSERT_LE(std::abs(x), 0.5) << rule << " " << huge << " " << examples;
        }
      }
    }
  }
}

TEST(WholeUpdates, DistancesSpanAllTensorsButThoseThatAreCopied) {
  // The first update is the most central in w, but not in its buffer.
  const Layout layout = {.tensors = {{"w", {1}, MergeRule::kMean},
                                     {"count", {1}, MergeRule::kCopy},
                                     {"variance", {1}, MergeRule::kMean}},
                         .buffers = {{2, 3}}};
  EXPECT_THAT(AggregateOf("krum { faulty: 1 }",
                          {{{2.1, 7, -50}},
                           {{1, 0, 1}},
                           {{2, 1e9, 2}},
                           {{3, 0, 3}},
                           {{9, 0, 9}}},
                          layout),
              ElementsAre(2, 7, 2));
  EXPECT_THAT(AggregateOf("max_update_norm: 2.5", {{{3, 100, 4}}}, layout),
              ElementsAre(1.5, 100, 2));
}

TEST(WholeUpdates, BuffersKeepTheMean) {
  const Layout layout = {.tensors = {{"w", {1}, MergeRule::kMean},
                                     {"variance", {1}, MergeRule::kMean}},
                         .buffers = {{1, 2}}};
  const std::vector<Sent> all = {{.change = {1, -1}, .steps = 1, .loss = 1},
                                 {.change = {1, -3}, .steps = 4, .loss = 2}};
  EXPECT_THAT(AggregateOf("fed_nova {}", all, layout),
              Pointwise(DoubleNear(1e-15), {2.5 * (1 + 0.25) / 2, -2.0}));
  // (1·10·1 + 2·10·1) / ((100 + 10·1) + (100 + 10·2))
  EXPECT_THAT(AggregateOf("q_fed_avg {}", all, layout),
              Pointwise(DoubleNear(1e-15), {30.0 / 230, -2.0}));
}

TEST(GeometricMedian, FindsKnownPoints) {
  const auto expect = [](const std::vector<Sent>& all, const Numbers& point) {
    EXPECT_THAT(AggregateOf("geometric_median {}", all),
                Pointwise(DoubleNear(1e-4), point));
  };
  // The Fermat point, although the iteration starts on a corner.
  const double fermat = (3 - std::sqrt(3.0)) / 6;
  expect({{{0, 0}}, {{1, 0}}, {{0, 1}}}, {fermat, fermat});
  expect({{{1}}, {{2}}, {{100}}}, {2});
  expect({{{3, 4}}}, {3, 4});
  expect({{{0, 0}}, {{0, 0}}, {{5, 5}}}, {0, 0});
  expect({{{0, 0}}, {{0, 0}}}, {0, 0});
}

TEST(MaxUpdateNorm, AnUpdateThatOverflowsCountsAsZero) {
  EXPECT_THAT(AggregateOf("max_update_norm: 1", {{{1e308, 1e308}}, {{0, 0.5}}}),
              ElementsAre(0, 0.25));
}

TEST(QFedAvg, ExtremeLossesAndPowersStayFinite) {
  for (const double loss : {0.0, 1e-9, 1e300}) {
    const std::vector<Sent> all = {{.change = {1}, .loss = loss / 1e6},
                                   {.change = {2}, .loss = loss}};
    const double result = AggregateOf("q_fed_avg { q: 100 }", all)[0];
    EXPECT_GT(result, 0);
    EXPECT_LE(result, 2);
  }
}

TEST(QFedAvg, RefusesAMissingOrNegativeLoss) {
  v1::UpdateReady answer;
  const v1::RunConfig config = RunWith("q_fed_avg {}");
  EXPECT_EQ(config.aggregation().q_fed_avg().lipschitz(), 10);
  EXPECT_THAT(PrepareForStrategy(config, {}, answer),
              StatusIs(absl::StatusCode::kInvalidArgument, "did not report"));
  (*answer.mutable_scalars())[kStartLoss] = -1;
  EXPECT_THAT(PrepareForStrategy(config, {}, answer),
              StatusIs(absl::StatusCode::kInvalidArgument, "at least 0"));
}

// With a constant gradient of 1, the solver moves by η·‖a‖₁.
TEST(FedNova, NormalizesByWhatTheLocalSolverDoes) {
  for (const char* option : {"local.momentum=0", "local.momentum=0.9",
                             "local.proximal=3", "local.proximal=1e-13"}) {
    const v1::RunConfig config =
        RunWith("fed_nova {}", {option, "local.step_size.over_rounds={}"});
    v1::UpdateReady answer;
    answer.mutable_task()->set_round(2);
    answer.set_weight(1000);
    answer.set_local_steps(13);
    (*answer.mutable_scalars())[kEffectiveSteps] = 1e30;  // It is ignored.
    ASSERT_OK(PrepareForStrategy(config, {}, answer));
    double w = 0;
    ASSERT_OK(TakeSteps<double>(SolverOptionsOf(config.local()), 0.05, 13, 1,
                                {&w, 1}, [](int64_t, absl::Span<double> g) {
                                  g[0] = 1;
                                  return absl::OkStatus();
                                }));
    EXPECT_NEAR(answer.scalars().at(kEffectiveSteps), -w / 0.05, 1e-12);
  }
}

TEST(FedNova, RefusesStepsThatTheRunFileDoesNotAllow) {
  const auto check = [](int64_t steps) {
    v1::UpdateReady answer;
    answer.set_weight(65);  // Three batches.
    answer.set_local_steps(steps);
    return PrepareForStrategy(RunWith("fed_nova {}"), {}, answer);
  };
  EXPECT_THAT(check(0),
              StatusIs(absl::StatusCode::kInvalidArgument, "did not report"));
  EXPECT_OK(check(3));
  EXPECT_THAT(check(4),
              StatusIs(absl::StatusCode::kInvalidArgument, "allows 3"));
}

TEST(StrategyRules, RefuseWithTheReason) {
  const std::string nova = "aggregation.fed_nova={}";
  const std::string fair = "aggregation.q_fed_avg={}";
  const std::string bound = "aggregation.max_update_norm=1";
  const std::string krum = "aggregation.krum.faulty=1";
  const std::string secure = "privacy.secure_sum={}";
  const std::string dp = "privacy.dp.epsilon=3";
  const std::string nine = "data.partition.parts=9";
  const std::vector<std::pair<std::vector<std::string>, std::string>> cases = {
      {{krum}, "needs 5 updates in each round (2·faulty + 3)"},
      {{krum, nine, "aggregation.krum.keep=9"}, "needs 10 updates"},
      {{krum, nine, "cohort.max=4"}, "cohort has 4"},
      {{krum, nine, "cohort.min_to_continue=4"}, "min_to_continue is 4"},
      {{"aggregation.krum={}"}, "aggregation.krum.faulty is missing"},
      {{"aggregation.krum.faulty=2147483647"}, "aggregation.krum.faulty is"},
      {{"aggregation.bulyan.faulty=2", nine}, "needs 11 updates"},
      {{nova, "local.adam_w={}"}, "local.adam_w: its normalization"},
      {{nova, "local.momentum=0.5", "local.proximal=1"}, "both local.momentum"},
      {{nova, "local.momentum=0.5", "local.keep_optimizer_state=true"},
       "keep_optimizer_state: its normalization"},
      {{nova, "local.step_size.over_steps={}"}, "both divide"},
      {{nova, dp}, "own number of steps"},
      {{fair, dp}, "own loss"},
      {{bound, "aggregation.scaffold={}"}, "control variates"},
      {{bound, secure}, "reads each client's update"},
      {{nova, secure}, "reads each client's update"},
      {{fair, secure}, "reads each client's update"},
      {{krum, nine, secure}, "reads each client's update"},
      {{"aggregation.bulyan.faulty=1", nine, secure}, "reads each"},
      {{"aggregation.geometric_median={}", secure}, "reads each"}};
  for (const auto& [settings, reason] : cases) {
    EXPECT_THAT(ErrorsOf(kGood, settings), HasSubstr(reason));
  }
  EXPECT_EQ(ErrorsOf(kGood, {krum, nine, bound, dp}), "");
  EXPECT_EQ(ErrorsOf(kGood, {bound, "aggregation.fed_buff.size=2"}), "");
}

TEST(StrategyRules, WarnIfNoFaultIsTolerated) {
  const auto warnings = [](const char* rule, const char* cohort) {
    return StrategyWarnings(RunWith(rule, {cohort}));
  };
  const auto none = ElementsAre(HasSubstr("tolerates no faulty client"));
  EXPECT_THAT(warnings("trimmed_mean { trim: 0 }", "cohort.max=9"), none);
  EXPECT_THAT(warnings("trimmed_mean {}", "cohort.max=3"), IsEmpty());
  EXPECT_THAT(warnings("median {}", "cohort.max=2"), none);
  EXPECT_THAT(warnings("geometric_median {}", "cohort.max=3"), IsEmpty());
  EXPECT_THAT(warnings("krum { faulty: 0 }", "cohort.max=9"), none);
  EXPECT_THAT(warnings("", "cohort.max=2"), IsEmpty());
  EXPECT_THAT(warnings("fed_nova {}", "local.sgd.steps=2"),
              ElementsAre(HasSubstr("equals fed_avg")));
}

}  // namespace
}  // namespace parley

#include "server/run/metric_watch.h"

#include <gmock/gmock.h>

#include <cmath>
#include <map>
#include <optional>
#include <string>

#include "common/config/goals.h"
#include "common/costs/explain.h"
#include "common/features/rules/ineffective_settings.h"
#include "common/features/rules/validate.h"
#include "common/report/evaluations.h"
#include "common/setup/load.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::Optional;

absl::StatusOr<v1::RunConfig> WatchedRun(const std::string& more) {
  return LoadRunText(
      "model { softmax {} } data { train { mixture { rows: 40 features: 2 } } "
      "partition { parts: 2 } held_out: 0.2 } "
      "local { gd {} step_size { initial: 0.1 } } " +
          more,
      "x.textproto");
}

RoundReport HeldOutRound(int64_t round, std::map<std::string, double> numbers) {
  RoundReport report;
  report.round = round;
  report.held_out = EvaluationOf(std::move(numbers));
  return report;
}

TEST(MetricWatchTest, CountsEvaluationsWithoutStrictImprovement) {
  MetricWatch watch(*WatchedRun("stop { rounds: 99 patience: 3 }"));
  watch.Add(HeldOutRound(1, {{"loss", 2}}));
  watch.Add(HeldOutRound(2, {{"loss", 3}}));
  watch.Add(HeldOutRound(3, {{"loss", 1}}));
  watch.Add(HeldOutRound(4, {{"loss", 1}, {"accuracy", 1}}));
  watch.Add(HeldOutRound(5, {}));  // It was not evaluated.
  watch.Add(HeldOutRound(6, {{"loss", NAN}}));
  EXPECT_EQ(watch.OutOfPatience(), std::nullopt);
  watch.Add(HeldOutRound(7, {{"accuracy", 1}}));
  EXPECT_THAT(
      watch.OutOfPatience(),
      Optional(AllOf(HasSubstr("round 3"), HasSubstr("3 evaluations"))));
  EXPECT_EQ(watch.Missing(), std::nullopt);
}

TEST(MetricWatchTest, SmallGainsCountOnlyOnceTheyAddUp) {
  MetricWatch watch(
      *WatchedRun("stop { rounds: 99 patience: 2 min_improvement: 0.1 }"));
  int round = 0;
  for (const double loss : {100, 94, 88, 85}) {
    watch.Add(HeldOutRound(++round, {{"loss", loss}}));
    EXPECT_EQ(watch.OutOfPatience(), std::nullopt);
  }
  watch.Add(HeldOutRound(5, {{"loss", 80}}));
  EXPECT_THAT(watch.OutOfPatience(), Optional(HasSubstr("round 3")));
}

TEST(MetricWatchTest, FollowsTheRankingMeasureAndItsDirection) {
  for (const auto& [checkpoints, name, stops] :
       {std::tuple("best_by: F1", "f1", false),
        std::tuple("best_by: ECE", "ece", true),
        std::tuple("best_by_metric { name: 'dice' }", "dice", false),
        std::tuple("best_by_metric { name: 'wer' lower_is_better: true }",
                   "wer", true)}) {
    MetricWatch watch(*WatchedRun(
        std::string(
            "stop { rounds: 9 patience: 1 } checkpoints { best: false ") +
        checkpoints + " }"));
    watch.Add(HeldOutRound(1, {{name, 0.1}, {"loss", 1}}));
    watch.Add(HeldOutRound(2, {{name, 0.2}, {"loss", 1}}));
    EXPECT_EQ(watch.OutOfPatience().has_value(), stops) << name;
  }
}

TEST(MetricWatchTest, NamesTheMissingMetricAndTheReportedOnes) {
  MetricWatch watch(*WatchedRun(
      "stop { rounds: 9 } checkpoints { best_by_metric { name: 'dice' } }"));
  watch.Add(HeldOutRound(1, {{"Dice", 1}, {"loss", 1}}));
  EXPECT_THAT(watch.Missing(),
              Optional(AllOf(HasSubstr("\"dice\""), HasSubstr("Dice, loss"))));
  EXPECT_EQ(MetricWatch(*WatchedRun("stop { rounds: 9 }")).Missing(),
            std::nullopt);
}

TEST(MetricWatchTest, IsRefusedWhereItCannotWork) {
  for (const auto& [more, error] :
       {std::pair("stop { rounds: 9 patience: 2 } gossip { ad_psgd {} topology "
                  "{ ring {} } }",
                  "stop.patience cannot be combined with gossip.ad_psgd"),
        std::pair("stop { rounds: 9 } gossip {} evaluation { custom: true }",
                  "evaluation.custom cannot be combined with gossip"),
        std::pair(
            "stop { rounds: 9 patience: 2 } evaluation { held_out: false }",
            "stop.patience needs an evaluation"),
        std::pair("stop { rounds: 9 patience: 2 } evaluation { every: 0 }",
                  "stop.patience needs evaluation.every"),
        std::pair(
            "stop { patience: 2 } evaluation { only: true } start { run: 'r' }",
            "stop.patience cannot be combined with evaluation.only"),
        std::pair(
            "stop { rounds: 9 } evaluation { custom: true test_set: true }",
            "false with evaluation.custom"),
        std::pair("stop { rounds: 9 } checkpoints { best_by_metric {} }",
                  "best_by_metric.name"),
        std::pair("stop { rounds: 9 } checkpoints { best_by: F1 best_by_metric "
                  "{ name: 'x' } }",
                  "with checkpoints.best_by"),
        std::pair("stop { rounds: 9 } checkpoints { best: false best_by_metric "
                  "{ name: 'x' } }",
                  "with best: false"),
        std::pair("stop { rounds: 9 } checkpoints { best_by_metric { name: "
                  "'loss' } }",
                  "lower_is_better must be true"),
        std::pair("stop { rounds: 9 } checkpoints { best_by_metric { name: "
                  "'calibration_error' } }",
                  "lower_is_better must be true")}) {
    EXPECT_THAT(std::string(WatchedRun(more).status().message()),
                HasSubstr(error));
  }
}

TEST(MetricWatchTest, WarnsOfPatienceThatCannotRunOut) {
  EXPECT_THAT(
      IneffectiveSettings(*WatchedRun("stop { rounds: 3 patience: 2 }")),
      ::testing::ElementsAre(HasSubstr("stop.patience")));
  EXPECT_TRUE(IneffectiveSettings(*WatchedRun("stop { rounds: 4 patience: 2 }"))
                  .empty());
}

TEST(MetricWatchTest, TheRunFileStaysValidWithoutTheCoordinatorsSettings) {
  for (const char* more :
       {"stop { rounds: 9 patience: 2 } checkpoints { best: false best_by: F1 "
        "}",
        "stop { rounds: 9 rmse: 1 } evaluation { custom: true held_out: false "
        "} checkpoints { best_by_metric { name: 'x' } }"}) {
    ASSERT_OK_AND_ASSIGN(v1::RunConfig config, WatchedRun(more));
    HideCoordinatorSettings(&config);
    EXPECT_FALSE(config.stop().has_patience() || config.evaluation().custom());
    EXPECT_OK(CheckRun(config));
  }
}

TEST(MetricWatchTest, IsExplained) {
  ASSERT_OK_AND_ASSIGN(const v1::RunConfig config,
                       WatchedRun("stop { rounds: 9 patience: 2 } checkpoints "
                                  "{ best_by_metric { name: 'dice' } }"));
  ASSERT_OK_AND_ASSIGN(const RunCosts costs, ComputeCosts(config));
  EXPECT_THAT(Explain(config, costs),
              AllOf(HasSubstr("highest dice on held-out rows"),
                    HasSubstr("for 2 evaluations")));
}

TEST(MetricWatchTest, DoesNotTakeNoiseForAResult) {
  const v1::RunConfig config =
      *WatchedRun("stop { rounds: 99 patience: 1 accuracy: 0.8 }");
  MetricWatch watch(config);
  watch.Add(HeldOutRound(1, {{"loss", 1}, {"loss_dp_noise", 0.1}}));
  watch.Add(HeldOutRound(2, {{"loss", 1.15}, {"loss_dp_noise", 0.1}}));
  EXPECT_EQ(watch.OutOfPatience(), std::nullopt);
  watch.Add(HeldOutRound(3, {{"loss", 1.25}, {"loss_dp_noise", 0.1}}));
  EXPECT_NE(watch.OutOfPatience(), std::nullopt);
  const auto reached = [&config](double noise) {
    return ReachedGoal(config.stop(),
                       {{"accuracy", 0.9}, {"accuracy_dp_noise", noise}});
  };
  EXPECT_EQ(reached(0.06), nullptr);
  EXPECT_NE(reached(0.04), nullptr);
}

}  // namespace
}  // namespace parley

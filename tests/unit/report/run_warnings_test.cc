#include "common/report/run_warnings.h"

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include "absl/strings/str_join.h"
#include "tests/support/warning_texts.h"

namespace parley {
namespace {

// The warnings of a run whose two rounds are both evaluated as `last`.
std::string WarningsAfter(const std::string& run, const EvaluationReport& last,
                          double train_loss = 0.1) {
  v1::RunConfig config;
  EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(run, &config));
  RunWarnings warnings(config);
  RoundReport report;
  report.train_loss = train_loss;
  report.held_out = last;
  for (report.round = 1; report.round <= 2; ++report.round) {
    warnings.Add(report);
  }
  return absl::StrJoin(TextsOf(warnings.Get()), "\n");
}

// 90 rows of class 0 and 10 of class 1, all predicted as class 0.
EvaluationReport AllNegative(double brier) {
  return {.loss = 1,
          .accuracy = 0.9,
          .measures = {{"brier", brier}, {"balanced_accuracy", 0.5}},
          .confusion = {90, 0, 10, 0}};
}

TEST(RunWarningsTest, ComparesRegressionWithTheMean) {
  const std::string run = "model { linear_regression {} }";
  EXPECT_EQ(WarningsAfter(run, {.loss = 1, .measures = {{"r2", 0.01}}}), "");
  EXPECT_THAT(WarningsAfter(run, {.loss = 1, .measures = {{"r2", -2}}}),
              testing::HasSubstr("constant predictor: its R² is -2"));
}

TEST(RunWarningsTest, ComparesTheFinalLossOnlyWithThatOfTheSameSites) {
  for (const bool joins : {false, true}) {
    v1::RunConfig config;
    config.mutable_model()->mutable_linear_regression();
    RunWarnings warnings(config);
    RoundReport report;
    report.round = 1;
    report.counted = {"a", "b"};
    report.metrics = {{"start_loss", 1}};
    warnings.Add(report);
    report.round = 2;
    report.counted = {"b", "a"};
    if (joins) report.counted.emplace_back("c");
    report.metrics = {{"final_loss", 1.1}};
    warnings.Add(report);
    for (const v1::RunState state : {v1::FINISHED, v1::STOPPED}) {
      v1::RunStatus status;
      status.set_state(state);
      warnings.FailIfDiverged(status);
      EXPECT_EQ(status.cause().code() == v1::Cause::DIVERGED, !joins);
    }
  }
}

TEST(RunWarningsTest, FailsIfTheLossHasNotRecoveredFromAnExplosion) {
  for (const double last : {70.0, 260.0}) {
    v1::RunConfig config;
    config.mutable_gossip();
    RunWarnings warnings(config);
    std::vector<double> losses = {578, 63, 697, 248014};
    losses.resize(20, last);
    RoundReport report;
    for (const double loss : losses) {
      ++report.round;
      report.train_loss = loss;
      warnings.Add(report);
    }
    v1::RunStatus status;
    status.set_state(v1::FINISHED);
    warnings.FailIfDiverged(status);
    EXPECT_EQ(status.state(), last < 100 ? v1::FINISHED : v1::FAILED);
  }
}

TEST(RunWarningsTest, FailsIfTheLossOfLeastSquaresHasJumpedInTheLastRounds) {
  for (const int jump : {2, 10, 18}) {
    v1::RunConfig config;
    config.mutable_gossip();
    config.mutable_model()->mutable_linear_regression();
    RunWarnings warnings(config);
    RoundReport report;
    for (report.round = 1; report.round <= 20; ++report.round) {
      report.train_loss = report.round == 1 ? 363 : 57;
      if (report.round == jump) report.train_loss = 1306;
      warnings.Add(report);
    }
    v1::RunStatus status;
    status.set_state(v1::FINISHED);
    warnings.FailIfDiverged(status);
    EXPECT_EQ(status.state(), jump > 10 ? v1::FAILED : v1::FINISHED) << jump;
    v1::RunStatus stopped;
    stopped.set_state(v1::STOPPED);
    warnings.FailIfDiverged(stopped);
    EXPECT_EQ(stopped.cause().code() == v1::Cause::DIVERGED, jump > 10);
  }
}

TEST(RunWarningsTest, FailsIfTrainingHasMadeTheModelWorseThanAConstant) {
  const auto state_after = [](double later_loss, double r2) {
    v1::RunConfig config;
    config.mutable_model()->mutable_linear_regression();
    RunWarnings warnings(config);
    RoundReport report;
    report.held_out = {.loss = 1, .measures = {{"r2", r2}}};
    for (report.round = 1; report.round <= 6; ++report.round) {
      report.train_loss = report.round == 1 ? 1 : later_loss;
      warnings.Add(report);
    }
    v1::RunStatus status;
    status.set_state(v1::FINISHED);
    warnings.FailIfDiverged(status);
    return status.state();
  };
  EXPECT_EQ(state_after(1.4, -0.4), v1::FAILED);
  // A good start model has become a little worse.
  EXPECT_EQ(state_after(1.4, 0.8), v1::FINISHED);
  // The features tell nothing, which is a finding about the data.
  EXPECT_EQ(state_after(0.95, -0.01), v1::FINISHED);
}

TEST(RunWarningsTest, ComparesClassifierWithClassFrequencies) {
  // Always predicting 0.1 gives (90 · 0.1² + 10 · 0.9²) / 100 = 0.09.
  const std::string run = "model { logistic {} }";
  EXPECT_EQ(WarningsAfter(run, AllNegative(0.08)), "");
  EXPECT_THAT(WarningsAfter(run, AllNegative(0.1)),
              testing::HasSubstr("Brier score is 0.1 against 0.09"));
}

TEST(RunWarningsTest, JudgesNoisedResultsByTheirMargin) {
  const auto warnings = [](const std::string& model, const std::string& dp,
                           double loss, std::optional<double> accuracy) {
    return WarningsAfter(
        "model { " + model + " } privacy { dp { epsilon: 3 " + dp + " } }",
        {loss, accuracy, {{"loss_dp_noise", 0.2}, {"accuracy_dp_noise", 0.1}}});
  };
  const std::string logistic = "logistic {} classes: 2";
  EXPECT_EQ(warnings(logistic, "", 1, 0.75), "");
  EXPECT_THAT(warnings(logistic, "", 1, 0.65),
              testing::HasSubstr("65.0 ± 20.0 %"));
  EXPECT_THAT(warnings(logistic, "", 1, 0.4),
              testing::Not(testing::HasSubstr("worse")));
  const std::string linear = "linear_regression {}";
  const std::string target = "target { mean: 135 deviation: 12 }";
  EXPECT_EQ(warnings(linear, target, 32, {}), "");
  EXPECT_THAT(warnings(linear, target, 80, {}), testing::HasSubstr("about 72"));
  EXPECT_THAT(warnings(linear, "", 4, {}),
              testing::HasSubstr("privacy.dp.target"));
}

TEST(RunWarningsTest, UsesBalancedAccuracyWithClassWeights) {
  const std::string run =
      "model { logistic {} } local { class_weight: BALANCED }";
  EvaluationReport found = AllNegative(0.2);
  found.measures["balanced_accuracy"] = 0.7;
  EXPECT_EQ(WarningsAfter(run, found), "");
  found.measures["balanced_accuracy"] = 0.4;
  EXPECT_THAT(WarningsAfter(run, found), testing::HasSubstr("is 40.0 %"));
}

TEST(RunWarningsTest, UsesBoundsWithoutConfusionMatrix) {
  const std::string run = "model { softmax {} classes: 4 }";
  EXPECT_EQ(WarningsAfter(run, {.loss = 1, .accuracy = 0.3}), "");
  EXPECT_THAT(WarningsAfter(run, {.loss = 1, .accuracy = 0.2}),
              testing::HasSubstr("25.0 % or more"));
  EXPECT_EQ(WarningsAfter(run, {}, 1.3), "");
  EXPECT_THAT(WarningsAfter(run, {}, 1.4), testing::HasSubstr("give 1.386"));
}

TEST(RunWarningsTest, NamesMeasuresThatNeverArrived) {
  EXPECT_EQ(WarningsAfter("model { custom {} } stop { auc: 0.9 loss: 0 } "
                          "checkpoints { best_by: F1 }",
                          {.loss = 1, .accuracy = 0.5}),
            "checkpoints.best_by had no effect, because no evaluation reported "
            "f1\nstop.auc had no effect, because no evaluation reported auc");
}

// The warnings of a gossip run whose rounds have these values of a metric.
std::string WarningsOfPeers(const std::vector<std::string>& peers,
                            const std::string& metric,
                            const std::vector<double>& values) {
  v1::RunConfig config;
  config.mutable_gossip();
  RunWarnings warnings(config);
  for (size_t i = 0; i < values.size(); ++i) {
    RoundReport report;
    report.round = static_cast<int64_t>(i) + 1;
    report.asked = report.counted = peers;
    if (values[i] > 0) report.metrics[metric] = values[i];
    warnings.Add(report);
  }
  return absl::StrJoin(TextsOf(warnings.Get()), "\n");
}

TEST(RunWarningsTest, CountsTheRoundsThatNoPeerHasReported) {
  v1::RunConfig config;
  config.mutable_gossip()->mutable_ad_psgd();
  RunWarnings warnings(config);
  for (const int64_t round : {1, 2, 8}) {
    RoundReport report;
    report.round = round;
    warnings.Add(report);
  }
  EXPECT_THAT(TextsOf(warnings.Get()),
              testing::Contains(testing::HasSubstr("lack 5 rounds")));
}

TEST(RunWarningsTest, NamesOnlyTheLostPeersOfARunWithPairs) {
  v1::RunConfig config;
  config.mutable_gossip()->mutable_ad_psgd();
  RunWarnings warnings(config);
  RoundReport report;
  report.asked = report.counted = {"a", "b", "c"};
  for (report.round = 1; report.round <= 5; ++report.round) {
    if (report.round == 3) {
      report.counted = {"a"};
      report.refused = {{"b", kSentNoReport, ""}, {"c", "is lost", ""}};
    }
    warnings.Add(report);
  }
  EXPECT_THAT(TextsOf(warnings.Get()),
              testing::Contains(testing::EndsWith("of the 5 rounds: c (2)")));
}

TEST(RunWarningsTest, SaysWhatAGossipRunHasLeftOut) {
  EXPECT_THAT(WarningsOfPeers({"a", "b"}, kPeerRows, {9, 9, 7, 7}),
              testing::HasSubstr("rows changed from 9 to 7 in round 3"));
  EXPECT_EQ(WarningsOfPeers({"a", "b"}, kPeerRows, {9, 7, 9, 7}), "");
  EXPECT_THAT(WarningsOfPeers({"a"}, kLostEdges, {0, 1, 2}),
              testing::HasSubstr("failed in 2 of 3 rounds"));
  EXPECT_THAT(WarningsOfPeers({"a", "b"}, kFinishedPeers, {0, 0, 1, 0}),
              testing::HasSubstr("took 1 of its 4 steps after another"));
}

}  // namespace
}  // namespace parley

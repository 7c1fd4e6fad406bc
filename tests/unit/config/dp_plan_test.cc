#include "common/features/dp_plan.h"

#include <gmock/gmock.h>

#include <cmath>
#include <string>

#include "common/costs/explain_privacy.h"
#include "common/setup/model_notes.h"
#include "tests/unit/config/privacy_runs.h"

namespace parley {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::Not;

v1::RunConfig DpRun(Settings settings) {
  settings.insert(settings.begin(), kDp);
  return LoadPrivate(kOwnData, settings);
}

DpPlan PlanOf(const Settings& settings) {
  const absl::StatusOr<DpPlan> plan = PlanDp(DpRun(settings));
  EXPECT_OK(plan);
  return plan.value_or(DpPlan());
}

// The exact delta of a Gaussian mechanism whose sensitivity is `mu` deviations
// (Balle and Wang 2018, theorem 8).
double ExactDelta(double mu, double epsilon) {
  const auto normal = [](double x) { return std::erfc(-x / std::sqrt(2)) / 2; };
  return normal(mu / 2 - epsilon / mu) -
         std::exp(epsilon) * normal(-mu / 2 - epsilon / mu);
}

TEST(DpPlanTest, MatchesDpAccounting) {
  // dp-accounting 0.6.0 gives 1.259 for 450 steps at the rate 1/30.
  const DpPlan plan = PlanOf({"privacy.dp.rows=300", "local.sgd.epochs=1",
                              "stop.rounds=15", "data.held_out=0"});
  EXPECT_EQ(plan.sampling_rate, 1.0 / 30);
  EXPECT_EQ(plan.batch_size, 10);
  EXPECT_EQ(plan.steps, 30);
  EXPECT_EQ(plan.updates, 15);
  EXPECT_EQ(plan.evaluations, 0);
  EXPECT_NEAR(plan.noise_multiplier, 1.259, 0.012);
  EXPECT_LE(EpsilonAfter(plan, 15, 0), 3);
  EXPECT_GT(EpsilonAfter(plan, 15, 0), 2.97);
  EXPECT_EQ(EpsilonAfter(plan, 0, 0), 0);
}

TEST(DpPlanTest, DividesTheBudgetAsStated) {
  v1::RunConfig config =
      DpRun({"local.gd.steps=2", "evaluation.every=8",
             "privacy.dp.survey_share=0.2", "privacy.dp.evaluation_share=0.3"});
  EXPECT_THAT(PlanDp(config),
              StatusIs(absl::StatusCode::kFailedPrecondition, "dp.rows"));
  const SurveyBudget survey = SurveyBudgetOf(config);
  EXPECT_DOUBLE_EQ(survey.epsilon, 0.6);
  EXPECT_LE(ExactDelta(1 / survey.noise_multiplier, 0.6), 2e-6);
  EXPECT_GT(ExactDelta(1.01 / survey.noise_multiplier, 0.6), 2e-6);

  config.mutable_privacy()->mutable_dp()->set_rows(77);
  const DpPlan plan = PlanDp(config).value();
  EXPECT_EQ(plan.sampling_rate, 1);
  EXPECT_EQ(plan.batch_size, 77);
  EXPECT_EQ(plan.evaluations, 3);  // In the rounds 8, 16 and 20.
  const double training = 40 / std::pow(plan.noise_multiplier, 2);
  const double evaluation = 3 / std::pow(plan.evaluation_noise_multiplier, 2);
  EXPECT_NEAR(evaluation / (training + evaluation), 0.3, 0.005);
  const double mu = std::sqrt(training + evaluation);
  EXPECT_LE(ExactDelta(mu, 2.4), 8e-6);
  EXPECT_GT(ExactDelta(1.01 * mu, 2.4), 8e-6);
  EXPECT_EQ(EpsilonAfter(plan, 0, 0), survey.epsilon);
  EXPECT_NEAR(EpsilonAfter(plan, 20, 3), 2.985, 0.015);
}

TEST(DpPlanTest, CountsStepsAndUpdates) {
  const std::string rows = "privacy.dp.rows=95";
  EXPECT_EQ(PlanOf({rows, "local.sgd.epochs=0.5"}).steps, 5);
  const DpPlan small = PlanOf({"privacy.dp.rows=4", "local.sgd.epochs=2"});
  EXPECT_EQ(small.sampling_rate, 1);
  EXPECT_EQ(small.batch_size, 4);
  EXPECT_EQ(small.steps, 2);

  const DpPlan fleet = PlanOf({"privacy.dp.unit=CLIENT", "data.held_out=0",
                               "privacy.dp.rounds_per_client=4"});
  EXPECT_TRUE(fleet.per_client);
  EXPECT_EQ(fleet.steps, 1);
  EXPECT_EQ(fleet.updates, 4);
  EXPECT_LE(ExactDelta(2 / fleet.noise_multiplier, 3), 1e-5);
  EXPECT_GT(ExactDelta(2.02 / fleet.noise_multiplier, 3), 1e-5);
}

TEST(DpPlanTest, SharesNoiseOnlyInASecureSumOfOnePlainStep) {
  const Settings one_step = {kSecureSum, "local.sgd.steps=1"};
  EXPECT_TRUE(SharesNoise(DpRun(one_step)));
  EXPECT_TRUE(SharesNoise(DpRun({kSecureSum, "privacy.dp.rows=10"})));
  EXPECT_TRUE(SharesNoise(
      DpRun({kSecureSum, "privacy.dp.unit=CLIENT", "data.held_out=0"})));
  EXPECT_FALSE(SharesNoise(DpRun({"local.sgd.steps=1"})));
  EXPECT_FALSE(SharesNoise(DpRun({kSecureSum, "privacy.dp.rows=11"})));
  EXPECT_FALSE(SharesNoise(DpRun(With(one_step, "local.weight_decay=0.1"))));
  EXPECT_FALSE(SharesNoise(LoadPrivate(kOwnData, one_step)));
}

TEST(ExplainPrivacyTest, StatesThresholdAndLosses) {
  const auto explained =
      ExplainPrivacy(LoadPrivate(kOwnData, {kSecureSum, "cohort.min=10"}));
  ASSERT_OK(explained);
  EXPECT_THAT(
      explained->json.ToString(),
      AllOf(HasSubstr(R"("threshold":7,"may_lose":3)"), Not(HasSubstr("dp"))));
  EXPECT_EQ(ExplainPrivacy(LoadPrivate(kOwnData, {}))->text, "");
}

TEST(ExplainPrivacyTest, StatesTheNoiseAndHowToShareIt) {
  const Settings settings = {"privacy.dp.rows=4", "local.sgd.epochs=2"};
  const auto explained = ExplainPrivacy(DpRun(settings));
  ASSERT_OK(explained);
  EXPECT_THAT(
      explained->text,
      AllOf(HasSubstr(absl::StrCat(PlanOf(settings).noise_multiplier)),
            HasSubstr("privacy.secure_sum"), HasSubstr("local.sgd.steps: 1")));
  // The output of `parley explain` remains a run file.
  EXPECT_EQ(ErrorsAdding(explained->text), "");
  EXPECT_THAT(
      ExplainPrivacy(DpRun({"local.gd={}", "local.momentum=0.5"}))->text,
      AllOf(HasSubstr("10000 rows"), HasSubstr("remove momentum"),
            Not(HasSubstr("steps: 1"))));
}

TEST(PrivacyNotesTest, ModelFilesStateTheGuarantee) {
  FileNotes notes = ModelNotes(DpRun({"privacy.dp.unit_column=\"patient\""}));
  EXPECT_EQ(std::stod(notes[kEpsilonNote]), 3);
  EXPECT_EQ(std::stod(notes[kDeltaNote]), 1e-5);
  EXPECT_EQ(notes[kUnitNote], "person");
}

TEST(DpPlanTest, ComposingTheSurveySavesAFifthOfTheNoise) {
  v1::RunConfig config = DpRun({"local.gd={}", "data.prepare.auto={}"});
  v1::Dp& dp = *config.mutable_privacy()->mutable_dp();
  dp.set_rows(500);
  const DpPlan added = PlanDp(config).value();
  dp.set_compose_survey(true);
  const DpPlan plan = PlanDp(config).value();
  EXPECT_NEAR(plan.noise_multiplier / added.noise_multiplier, 0.8, 0.01);
  EXPECT_EQ(plan.survey.noise_multiplier, added.survey.noise_multiplier);
  const double mu = std::sqrt(20 / std::pow(plan.noise_multiplier, 2) +
                              std::pow(plan.evaluation_noise_multiplier, -2) +
                              std::pow(plan.survey.noise_multiplier, -2));
  EXPECT_LE(ExactDelta(mu, 3) + plan.survey.rounds_slack, 1e-5);
  EXPECT_LE(EpsilonAfter(plan, 20, 1), 3);
  EXPECT_GT(EpsilonAfter(plan, 20, 1), 2.98);
}

TEST(DpPlanTest, ComposedPlansMeetExtremeBudgets) {
  for (const char* budget :
       {"privacy.dp={epsilon: 0.01 delta: 0.01 survey_share: 0.9}",
        "privacy.dp={epsilon: 0.05 delta: 1e-12}",
        "privacy.dp={epsilon: 1000}"}) {
    v1::RunConfig config = DpRun({budget, "data.prepare.auto={}"});
    v1::Dp& dp = *config.mutable_privacy()->mutable_dp();
    dp.set_rows(500);
    dp.set_compose_survey(true);
    ASSERT_OK_AND_ASSIGN(const DpPlan plan, PlanDp(config));
    EXPECT_LE(EpsilonAfter(plan, 20, 1), dp.epsilon()) << budget;
  }
}

TEST(PrivacyNotesTest, SayWhatAnUnrecordedStartLeavesOut) {
  v1::RunConfig config = DpRun({});
  EXPECT_FALSE(PrivacyNotes(config).contains(kNotCoveredNote));
  config.mutable_start()->set_run("earlier");
  EXPECT_THAT(PrivacyNotes(config)[kNotCoveredNote],
              HasSubstr("initial model"));
  config.clear_start();
  config.mutable_model()->mutable_exported();
  EXPECT_THAT(PrivacyNotes(config)[kNotCoveredNote], HasSubstr("exported"));
}

}  // namespace
}  // namespace parley

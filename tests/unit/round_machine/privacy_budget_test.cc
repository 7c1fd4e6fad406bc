// The coordinator's side of privacy.dp: the account, and the rounds that it
// allows.
#include "server/algorithms/privacy_budget.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "common/config/defaults.h"
#include "common/features/client_features.h"
#include "common/privacy/noise.h"
#include "common/privacy/tally.h"
#include "server/aggregators/variance_reflector.h"
#include "tests/unit/round_machine/round_world.h"

namespace parley::privacy_budget_test {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Pair;

const DpPlan kPlan = {.delta = 1e-5,
                      .survey = {.epsilon = 0.5, .delta = 1e-6},
                      .updates = 5,
                      .noise_multiplier = 4,
                      .evaluations = 2,
                      .evaluation_noise_multiplier = 3};

v1::PrivacyUse UseOf(uint64_t record, int64_t updates, int64_t evaluations) {
  v1::PrivacyUse use;
  use.set_record(record);
  use.set_updates(updates);
  use.set_evaluations(evaluations);
  return use;
}

TEST(PrivacyBudgetTest, PricesTheClientThatHasUsedMost) {
  PrivacyBudget budget(kPlan, {});
  EXPECT_EQ(budget.Epsilon(), 0.5);
  budget.Observe("a", UseOf(1, 3, 0));
  budget.Observe("a", UseOf(1, 2, 0));  // A repeated answer.
  budget.Observe("b", UseOf(1, 1, 1));
  EXPECT_EQ(budget.Epsilon(), EpsilonAfter(kPlan, 3, 0));
  budget.Observe("b", UseOf(1, 1, 2));
  EXPECT_EQ(budget.Epsilon(), EpsilonAfter(kPlan, 1, 2));
  EXPECT_TRUE(budget.MayEvaluate("a"));
  EXPECT_FALSE(budget.MayEvaluate("b"));
  EXPECT_THAT(budget.exhausted(), IsEmpty());
}

TEST(PrivacyBudgetTest, ChargesALostRecordAnUpdateAndResumes) {
  PrivacyBudget budget(kPlan, {});
  budget.Observe("a", UseOf(1, 2, 1));
  budget.Observe("a", UseOf(2, 1, 0));
  EXPECT_EQ(budget.Epsilon(), EpsilonAfter(kPlan, 4, 1));

  v1::Checkpoint checkpoint;
  budget.Save(checkpoint);
  PrivacyBudget resumed(kPlan, checkpoint);
  EXPECT_EQ(resumed.Epsilon(), budget.Epsilon());
  resumed.Observe("a", UseOf(2, 2, 0));
  EXPECT_THAT(resumed.exhausted(), ElementsAre("a"));
}

TEST(PrivacyBudgetTest, AnAssumedRoundRaisesOnlyEpsilon) {
  PrivacyBudget budget(kPlan, {});
  budget.Observe("a", UseOf(1, 4, 1));
  budget.AssumeRound("a", /*evaluated=*/false);
  budget.AssumeRound("a", /*evaluated=*/true);
  EXPECT_EQ(budget.Epsilon(), EpsilonAfter(kPlan, 5, 2));
  EXPECT_THAT(budget.exhausted(), IsEmpty());
}

TEST(VariancesTest, OnlyVariancesAreReflected) {
  const ParameterSpec spec = *ParameterSpec::Create(
      DType::kFloat32, {{"bn.running_mean", {1}}, {"bn.running_var", {2}}});
  ParameterVector model(DType::kFloat32, 3);
  std::ranges::copy(std::vector<float>{-1, -2, 3}, model.As<float>().begin());
  EXPECT_TRUE(VarianceReflector(spec).AfterStep(model).ok());
  EXPECT_THAT(model.As<float>(), ElementsAre(-1, 2, 3));
}

TEST(PrivacyBudgetTest, BoundsMalformedCounts) {
  PrivacyBudget budget(kPlan, {});
  budget.Observe("a", UseOf(1, INT64_MAX, -7));
  EXPECT_EQ(budget.Epsilon(), EpsilonAfter(kPlan, 5, 0));
}

v1::RunConfig DpRun(int clients, int rounds, bool held_out = false) {
  v1::RunConfig config = SmallRun(clients, rounds);
  config.clear_data();
  config.clear_checkpoints();
  config.clear_evaluation();
  config.mutable_cohort()->clear_too_few();
  config.mutable_model()->mutable_softmax();
  config.mutable_local()->mutable_gd();
  config.mutable_data()->set_held_out(held_out ? 0.2 : 0);
  config.mutable_privacy()->mutable_dp()->set_epsilon(3);
  config.mutable_privacy()->mutable_dp()->set_rows(100);
  FillDefaults(&config);
  return config;
}

// Clients that count what they send.
class DpWorld : public RoundWorld {
 public:
  DpWorld(const v1::RunConfig& config, const std::vector<std::string>& names)
      : RoundWorld(config) {
    for (const std::string& name : names) Join(name, DpHello(name));
  }

  v1::Register DpHello(const std::string& name) const {
    v1::Register hello = Hello(name);
    for (const std::string& feature : ClientFeatureNames()) {
      hello.add_features(feature);
    }
    return hello;
  }

  void Train(const std::string& name) {
    ASSERT_EQ(client(name).task->kind(), v1::TRAIN);
    uses[name].set_updates(uses[name].updates() + 1);
    const int grants = client(name).grants;
    Ready(name, CountedAnswer(name));
    if (client(name).grants > grants) Upload(name);
  }

  void Evaluate(const std::string& name, std::vector<int64_t> counts) {
    ASSERT_EQ(client(name).task->kind(), v1::EVALUATE);
    uses[name].set_evaluations(uses[name].evaluations() + 1);
    for (int64_t& count : counts) count *= kCountScale;
    Tally tally;
    tally.SetCounts("evaluation", counts);
    v1::UpdateReady answer = CountedAnswer(name);
    *answer.mutable_tally() = tally.ToProto();
    Ready(name, answer);
  }

  std::map<std::string, double> HeldOut() const {
    const auto& found = reports.back().round.held_out();
    return {found.begin(), found.end()};
  }

  std::map<std::string, v1::PrivacyUse> uses;

 private:
  v1::UpdateReady CountedAnswer(const std::string& name) {
    v1::UpdateReady answer = Update(name);
    answer.clear_scalars();
    *answer.mutable_privacy_use() = uses[name];
    return answer;
  }
};

TEST(DpRoundsTest, ReportsEpsilonAndThePooledEvaluation) {
  const v1::RunConfig config = DpRun(2, 2, /*held_out=*/true);
  const DpPlan plan = PlanDp(config).value();
  DpWorld world(config, {"a", "b"});
  for (const char* name : {"a", "b", "a", "b"}) world.Train(name);
  world.Evaluate("a", {700, 610, 120});
  world.Evaluate("b", {300, 290, -20});
  ASSERT_EQ(world.reports.size(), 2);
  EXPECT_EQ(world.reports[0].round.epsilon(), EpsilonAfter(plan, 1, 0));
  EXPECT_EQ(world.reports[1].round.epsilon(), EpsilonAfter(plan, 2, 1));
  // Each of two clients adds noise for the norm √3 to each count.
  const double noise = plan.evaluation_noise_multiplier * std::sqrt(6) / 1000;
  EXPECT_THAT(
      world.HeldOut(),
      ElementsAre(
          Pair("accuracy", 0.9),
          Pair("accuracy_dp_noise",
               testing::DoubleNear(noise * std::sqrt(1.81), 1e-9)),
          Pair("loss", 0.1 * 4),
          Pair("loss_dp_noise",
               testing::DoubleNear(4 * noise * std::sqrt(1.01), 1e-9))));
  EXPECT_EQ(world.end->reason, "all rounds are done");
}

TEST(DpRoundsTest, ClampsNoisyResultsAndWithholdsMeaninglessOnes) {
  const auto results = [](std::vector<int64_t> counts) {
    DpWorld world(DpRun(1, 1, /*held_out=*/true), {"a"});
    world.Train("a");
    world.Evaluate("a", std::move(counts));
    EXPECT_EQ(world.Said("too noisy"), world.HeldOut().empty());
    return world.HeldOut();
  };
  EXPECT_THAT(results({500, 510, -3}),
              testing::IsSupersetOf({Pair("accuracy", 1), Pair("loss", 0)}));
  EXPECT_THAT(results({5, 4, 1}), IsEmpty());
  EXPECT_THAT(results({-5, 4, 1}), IsEmpty());
}

TEST(DpRoundsTest, RefusesAnEvaluationWithoutItsCounts) {
  DpWorld world(DpRun(1, 1, /*held_out=*/true), {"a"});
  world.Train("a");
  world.Evaluate("a", {500, 400});
  EXPECT_THAT(world.reports, IsEmpty());
  EXPECT_FALSE(world.client("a").verdict->accepted());
}

TEST(DpRoundsTest, SelectsOnlyClientsWithBudgetAndThenFinishes) {
  v1::RunConfig config = DpRun(4, 9);
  config.mutable_cohort()->set_fraction(0.5);
  config.mutable_privacy()->mutable_dp()->set_rounds_per_client(1);
  const std::vector<std::string> names = {"a", "b", "c", "d"};
  DpWorld world(config, names);
  for (int round = 1; round <= 2; ++round) {
    for (const std::string& name : names) {
      const auto& task = world.client(name).task;
      if (task && task->task().round() == round) world.Train(name);
    }
  }
  ASSERT_EQ(world.reports.size(), 2);
  for (const std::string& name : names) EXPECT_EQ(world.client(name).tasks, 1);
  EXPECT_LE(world.reports[1].round.epsilon(), 3);
  EXPECT_EQ(world.end->state, v1::FINISHED);
  EXPECT_THAT(world.end->reason, HasSubstr("privacy budget"));
}

TEST(DpRoundsTest, EvaluatesBeforeItFinishesEarly) {
  v1::RunConfig config = DpRun(1, 3, /*held_out=*/true);
  config.mutable_evaluation()->set_test_set(true);
  DpWorld world(config, {"a"});
  world.central = [](int64_t) {
    return std::map<std::string, double>{{"loss", 1}};
  };
  world.Train("a");
  world.uses["a"].set_updates(2);  // A crash has cost it an update.
  world.Train("a");
  world.Evaluate("a", {500, 400, 50});
  EXPECT_EQ(world.reports.size(), 2);
  EXPECT_EQ(world.HeldOut()["accuracy"], 0.8);
  EXPECT_TRUE(world.reports.back().test_set);
  EXPECT_EQ(world.end->state, v1::FINISHED);
}

TEST(DpRoundsTest, ContinuesWithoutAnExhaustedClient) {
  v1::RunConfig config = DpRun(3, 3);
  config.mutable_cohort()->set_min_to_continue(2);
  DpWorld world(config, {"a", "b", "c"});
  world.uses["c"].set_updates(2);
  for (const char* name : {"a", "b", "c", "a", "b"}) world.Train(name);
  world.Join("c", world.DpHello("c"));
  for (const char* name : {"a", "b"}) world.Train(name);
  EXPECT_EQ(world.reports.size(), 3);
  EXPECT_EQ(world.client("c").tasks, 1);
}

TEST(DpRoundsTest, FedBuffAsksNoExhaustedClient) {
  v1::RunConfig config = DpRun(3, 9);
  config.mutable_aggregation()->mutable_fed_buff()->set_size(2);
  config.mutable_privacy()->mutable_dp()->set_rounds_per_client(1);
  DpWorld world(config, {"a", "b", "c"});
  world.Train("a");
  world.Train("b");
  EXPECT_EQ(world.client("a").tasks + world.client("b").tasks, 2);
  EXPECT_EQ(world.end->state, v1::FINISHED);
}

TEST(DpRoundsTest, FinishesIfANeededClientHasSpentItsLastUpdateUnseen) {
  for (const bool buffered : {false, true}) {
    v1::RunConfig config = DpRun(2, 2);
    config.mutable_cohort()->set_too_few(v1::Cohort::WAIT);
    if (buffered) config.mutable_aggregation()->mutable_fed_buff()->set_size(2);
    DpWorld world(config, {"a", "b"});
    world.Train("a");
    world.Fail("b", "spent", v1::Cause::NO_UPDATES_LEFT);
    ASSERT_TRUE(world.end);
    EXPECT_EQ(world.end->state, v1::FINISHED);
    EXPECT_EQ(world.status->epsilon(), EpsilonAfter(*PlanDp(config), 2, 0));
  }
}

TEST(DpRoundsTest, ContinuesIfAnotherClientHasSpentItsLastUpdateUnseen) {
  v1::RunConfig config = DpRun(3, 2);
  config.mutable_cohort()->set_min_to_continue(2);
  DpWorld world(config, {"a", "b", "c"});
  world.Fail("c", "reworded", v1::Cause::NO_UPDATES_LEFT);
  for (int round = 1; round <= 2; ++round) {
    for (const char* name : {"a", "b"}) world.Train(name);
    if (!world.end) world.Advance(absl::Seconds(61), {"a", "b", "c"});
  }
  EXPECT_EQ(world.reports.size(), 2);
  EXPECT_EQ(world.client("c").tasks, 1);
}

TEST(DpRoundsTest, RefusesAnEvaluatorIfNoEvaluationIsPlanned) {
  DpWorld world(DpRun(2, 2), {});
  v1::Register hello = world.DpHello("a");
  hello.clear_kinds();
  hello.add_kinds(v1::EVALUATE);
  world.Join("a", hello);
  EXPECT_FALSE(world.client("a").welcome);
  EXPECT_TRUE(world.Said("privacy.dp"));
}

}  // namespace
}  // namespace parley::privacy_budget_test

// Round programs on the machine: cohorts that shrink, clients that only
// evaluate, SCAFFOLD's bookkeeping, FedBuff's order, and a program of a test.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cmath>

#include "server/aggregators/tally_sum.h"
#include "server/round/round_program.h"
#include "tests/unit/round_machine/round_world.h"

namespace parley {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

v1::RunConfig OwnData(int clients, int rounds) {
  v1::RunConfig config = SmallRun(clients, rounds);
  config.clear_data();
  config.mutable_cohort()->clear_too_few();
  return config;
}

void JoinEach(RoundWorld& world, const std::vector<std::string>& names) {
  for (const std::string& name : names) world.Join(name);
}

void AnswerEach(RoundWorld& world, const std::vector<std::string>& names) {
  for (const std::string& name : names) world.Answer(name);
}

void Depart(RoundWorld& world, const std::string& name, bool unfit = false) {
  v1::ClientMessage message;
  message.mutable_leave()->set_reason("over the site's limit");
  message.mutable_leave()->set_unfit(unfit);
  world.Say(name, message);
}

TEST(Cohort, StartsWithMinAndContinuesWithMinToContinue) {
  v1::RunConfig config = OwnData(4, 9);
  config.mutable_cohort()->set_min_to_continue(3);
  RoundWorld world(config);
  JoinEach(world, {"a", "b", "c"});
  world.Advance(absl::Minutes(5), {"a", "b", "c"});
  EXPECT_FALSE(world.client("a").task);
  EXPECT_FALSE(world.status->blocked());
  world.Join("d");
  Depart(world, "d");
  AnswerEach(world, {"a", "b", "c", "a", "b", "c"});
  EXPECT_EQ(world.reports.size(), 2);
  Depart(world, "c");
  AnswerEach(world, {"a", "b"});
  world.Advance(absl::Minutes(5), {"a", "b"});
  EXPECT_EQ(world.reports.size(), 2);
  EXPECT_TRUE(world.status->blocked());
  world.Restart("c");
  world.Answer("c");
  EXPECT_EQ(world.reports.size(), 3);
  EXPECT_FALSE(world.status->blocked());
}

TEST(Cohort, HonoursDeadlineAndQuorumBetweenRounds) {
  v1::RunConfig config = OwnData(3, 9);
  config.mutable_cohort()->set_deadline_seconds(3);
  config.mutable_cohort()->set_quorum(0.5);
  RoundWorld world(config);
  JoinEach(world, {"a", "b", "c"});
  Depart(world, "c");
  AnswerEach(world, {"a", "b"});
  EXPECT_THAT(world.status->detail(), HasSubstr("without them in 3 s"));
  world.Advance(absl::Seconds(3), {"a", "b"});
  EXPECT_EQ(world.client("a").task.value_or(v1::Task()).task().round(), 2);
}

TEST(Cohort, ARefusalIsShownAndUnblocksTheQueue) {
  RoundWorld world(OwnData(2, 9));
  JoinEach(world, {"a", "b"});
  Depart(world, "b", /*unfit=*/true);
  world.Answer("a");
  world.Advance(absl::Seconds(1), {"a"});
  EXPECT_TRUE(world.status->blocked());
  EXPECT_THAT(world.status->detail(), HasSubstr("b: over the site's limit"));
}

TEST(Cohort, AFailingClientIsShownWithItsReason) {
  RoundWorld world(SmallRun(2, 9));
  JoinEach(world, {"a", "b"});
  world.Answer("a");
  for (int i = 0; i < 9; ++i) {
    world.Fail("b", "disk error");
    world.Advance(absl::Seconds(31), {"a", "b"});
  }
  EXPECT_TRUE(world.status->blocked());
  EXPECT_THAT(world.status->detail(), HasSubstr("b: the client failed: disk"));
}

TEST(Evaluators, AreAskedToEvaluateAndNeverToTrain) {
  RoundWorld world(OwnData(2, 1));
  v1::Register hello = world.Hello("judge");
  hello.clear_kinds();
  hello.add_kinds(v1::EVALUATE);
  world.Join("judge", hello);
  world.Join("a");
  EXPECT_EQ(world.client("judge").tasks, 0);
  AnswerEach(world, {"a", "judge"});
  EXPECT_EQ(world.client("a").tasks, 1);
  EXPECT_EQ(world.Outcomes(v1::EVALUATE).count("judge"), 1);
  EXPECT_EQ(world.status->loss(), 0.5);
}

v1::RunConfig Buffered(int clients, int size) {
  v1::RunConfig config = OwnData(clients, 9);
  config.mutable_aggregation()->mutable_fed_buff()->set_size(size);
  config.mutable_aggregation()->mutable_fed_buff()->set_staleness_power(0.5);
  return config;
}

TEST(FedBuff, CountsArrivalsInOrderAndScalesStaleUpdates) {
  RoundWorld world(Buffered(3, 2));
  JoinEach(world, {"a", "b", "c"});
  AnswerEach(world, {"c", "b", "b", "c", "a", "c"});
  EXPECT_THAT(world.folded,
              ElementsAre(ElementsAre("c", "b"), ElementsAre("b", "c"),
                          ElementsAre("a", "c")));
  EXPECT_THAT(world.scales, ElementsAre(1, 1, 1, 1, std::pow(3, -0.5), 1));
  EXPECT_EQ(world.reports[2].round.outcomes(0).staleness(), 2);
}

TEST(FedBuff, KeepsAnUpdateThatArrivesWhileTheModelChanges) {
  RoundWorld world(Buffered(2, 1));
  JoinEach(world, {"a", "b"});
  world.aggregates = false;
  AnswerEach(world, {"a", "b"});
  world.aggregates = true;
  world.Step(event::Aggregated{absl::OkStatus(), 1});
  EXPECT_THAT(world.folded, ElementsAre(ElementsAre("a"), ElementsAre("b")));
}

TEST(FedBuff, GivesANewTaskToAClientThatMissedItsModel) {
  RoundWorld world(Buffered(2, 1));
  JoinEach(world, {"a", "b"});
  world.Answer("a");
  EXPECT_FALSE(world.runs(world.OpenDownload("b")));
  EXPECT_EQ(world.client("b").task.value_or(v1::Task()).model_version(), 1);
  world.Answer("a");
  EXPECT_EQ(world.reports.size(), 1);  // It waits, so that b is not starved.
  EXPECT_TRUE(world.runs(world.OpenDownload("b")));
  EXPECT_EQ(world.reports.size(), 2);
}

// Two phases with a task for each client, and a sum of integers.
class CountingProgram final : public RoundProgram {
 public:
  explicit CountingProgram(std::vector<uint64_t>* sums) : sums_(*sums) {}

  absl::Status Admits(const v1::Register&) const override {
    return absl::OkStatus();
  }
  ProgramStep Begin(Round&) override {
    step::RunPhase phase;
    phase.task.set_kind(v1::EVALUATE);
    phase.members = {"a", "b"};
    phase.customize = [](const std::string& name, v1::Task& task) {
      (*task.mutable_values())[name] = 1;
    };
    phase.accumulator = &sum_;
    phase.policy = {.needed = 2, .quorum = 2, .wait = true};
    return phase;
  }
  ProgramStep AfterPhase(Round& round, const PhaseOutcome&) override {
    sums_.push_back(sum_.Take().Counts("n")[0]);
    return sums_.size() < 2 ? Begin(round) : step::Commit{};
  }

 private:
  std::vector<uint64_t>& sums_;
  TallySum sum_;
};

TEST(RoundProgram, RunsSeveralPhasesWithItsOwnTasksAndAggregator) {
  std::vector<uint64_t> sums;
  RoundWorld world(SmallRun(2, 1), {}, 0, {}, {}, {}, {}, [&](RoundContext*) {
    return std::make_unique<CountingProgram>(&sums);
  });
  const auto answer = [&](const std::string& name, int64_t n, int width = 1) {
    Tally tally;
    tally.SetCounts("n", {n});
    v1::UpdateReady update = world.Update(name);
    *update.mutable_tally() = tally.ToProto();
    update.mutable_tally()->mutable_entries(0)->set_width(width);
    world.Ready(name, update);
  };
  JoinEach(world, {"a", "b"});
  EXPECT_TRUE(
      world.client("b").task.value_or(v1::Task()).values().contains("b"));
  answer("a", 7, /*width=*/2);
  EXPECT_TRUE(world.Said("invalid size"));
  world.Advance(absl::Seconds(1));
  answer("a", -1);
  answer("b", 5);
  answer("b", 256);
  answer("a", 0);
  EXPECT_THAT(sums, ElementsAre(4, 256));
  EXPECT_EQ(world.status->state(), v1::FINISHED);
}

}  // namespace
}  // namespace parley

// How a run ends, and how its clients hear of it.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/unit/round_machine/round_world.h"

namespace parley {
namespace {

using ::testing::HasSubstr;

TEST(End, StopTellsEveryone) {
  RoundWorld world(SmallRun(2, 1));
  world.Join("a");
  world.Join("b");
  world.Answer("a");
  const SessionId unregistered = world.Open();
  EXPECT_GT(unregistered, 0u);
  world.Step(event::StopRequested{"somebody said so"});
  ASSERT_TRUE(world.end);
  EXPECT_EQ(world.end->state, v1::STOPPED);
  EXPECT_EQ(world.client("b").goodbye->reason(), "the run was stopped");
  EXPECT_FALSE(world.client("b").goodbye->run_over());
  EXPECT_FALSE(world.client("b").goodbye->retry());
  EXPECT_EQ(world.discards, 1);
  EXPECT_FALSE(world.client("b").overs.back().counted());
  EXPECT_EQ(world.timer(), absl::InfiniteFuture());
  // Nobody is let in any more.
  world.Join("c");
  EXPECT_EQ(world.client("c").session, 0u);
  EXPECT_TRUE(world.client("c").goodbye);
}

TEST(End, ARunThatIsStoppedToBeTakenUpAgainAsksItsClientsBack) {
  RoundWorld world(SmallRun(2, 1));
  world.Join("a");
  world.Step(event::StopRequested{"Terminated", v1::STOPPED, true});
  ASSERT_TRUE(world.end);
  EXPECT_EQ(world.end->state, v1::STOPPED);
  EXPECT_TRUE(world.client("a").goodbye->retry());
  EXPECT_EQ(world.client("a").goodbye->retry_for_ms(), 600'000);
  world.Join("late");
  EXPECT_TRUE(world.client("late").goodbye->retry());

  // One that was stopped for good before stays so.
  RoundWorld over(SmallRun(1, 5));
  over.aggregates = false;
  over.Join("a");
  over.Answer("a");
  over.Step(event::StopRequested{"enough"});
  over.Step(event::StopRequested{"Terminated", v1::STOPPED, true});
  over.Step(event::Aggregated{absl::OkStatus(), 5});
  ASSERT_TRUE(over.end);
  EXPECT_FALSE(over.client("a").goodbye->retry());
}

TEST(End, ClientsStayUntilTheRunsFilesAreThere) {
  RoundWorld world(SmallRun(1, 1));
  world.writes = false;
  world.Join("a");
  world.Answer("a");
  ASSERT_TRUE(world.end);
  EXPECT_FALSE(world.client("a").goodbye);
  world.Beat("a");
  world.Join("late");
  EXPECT_NE(world.client("late").session, 0u);
  EXPECT_FALSE(world.client("late").welcome);
  world.Step(event::RunWritten{v1::FINISHED});
  for (const char* name : {"a", "late"}) {
    EXPECT_EQ(world.client(name).session, 0u);
    EXPECT_TRUE(world.client(name).goodbye->run_over());
  }

  RoundWorld full(SmallRun(1, 1));  // the disk is
  full.writes = false;
  full.Join("a");
  full.Answer("a");
  full.Step(event::RunWritten{v1::FAILED});
  EXPECT_FALSE(full.client("a").goodbye->run_over());
  EXPECT_THAT(full.client("a").goodbye->reason(),
              testing::HasSubstr("has failed"));
}

// All answer, and `a` is away when the run ends; `b` has left.
class AwayTest : public ::testing::Test {
 protected:
  AwayTest() {
    for (const char* name : {"a", "b", "c"}) world_.Join(name);
    world_.Answer("a");
    world_.Break("a");
    world_.Answer("b");
    world_.Break("b");
    world_.Join("b");
    v1::ClientMessage leave;
    leave.mutable_leave();
    world_.Say("b", leave);
  }
  RoundWorld world_{SmallRun(3, 1), {}, 0, {}, {}, absl::Seconds(20)};
};

TEST_F(AwayTest, HearsOfTheEndWhenItIsBack) {
  world_.Answer("c");
  EXPECT_TRUE(world_.client("c").goodbye->run_over());
  EXPECT_FALSE(world_.dismissed);
  world_.Join("stranger");
  EXPECT_TRUE(world_.client("stranger").goodbye->run_over());
  EXPECT_FALSE(world_.dismissed);
  world_.Join("a");
  EXPECT_TRUE(world_.client("a").goodbye->run_over());
  EXPECT_TRUE(world_.dismissed);
}

TEST_F(AwayTest, IsWaitedForAShortTimeOnly) {
  world_.Answer("c");
  const SessionId silent = world_.Open();
  EXPECT_GT(silent, 0u);
  world_.Advance(absl::Seconds(19));
  EXPECT_FALSE(world_.dismissed);
  world_.Advance(absl::Seconds(1));
  EXPECT_TRUE(world_.dismissed);
  world_.Join("a");  // while the program ends
  EXPECT_TRUE(world_.client("a").goodbye->run_over());
}

TEST_F(AwayTest, IsNotWaitedForWhereSomebodyIsInAHurry) {
  world_.Answer("c");
  world_.Step(event::StopRequested{"Interrupt"});
  EXPECT_TRUE(world_.dismissed);
}

TEST_F(AwayTest, IsNotWaitedForByARunThatIsStopped) {
  world_.Step(event::StopRequested{"Interrupt"});
  EXPECT_TRUE(world_.dismissed);
}

TEST(End, ARunThatHadFinishedTellsWhoeverStillAsks) {
  RoundWorld world(SmallRun(2, 3), {}, /*committed=*/3, {}, {},
                   absl::Seconds(20));
  ASSERT_TRUE(world.end);
  EXPECT_FALSE(world.dismissed);
  for (const char* name : {"a", "b"}) {
    world.Join(name);
    EXPECT_TRUE(world.client(name).goodbye->run_over());
  }
  EXPECT_FALSE(world.dismissed);  // there may be more
  world.Advance(absl::Seconds(20));
  EXPECT_TRUE(world.dismissed);
}

TEST(End, StopWhileAggregatingCommitsTheRound) {
  RoundWorld world(SmallRun(1, 5));
  world.aggregates = false;
  world.Join("a");
  world.Answer("a");
  world.Step(event::StopRequested{"enough"});
  EXPECT_FALSE(world.end);
  world.Step(event::Aggregated{absl::OkStatus(), 5});
  ASSERT_TRUE(world.end);
  EXPECT_EQ(world.end->state, v1::STOPPED);
  EXPECT_EQ(world.folded.size(), 1u);
  EXPECT_EQ(world.checkpoints.back(), "1 last");
}

TEST(End, WallTimeEndsTheRunWell) {
  v1::RunConfig config = SmallRun(2, 5);
  config.mutable_stop()->set_wall_seconds(7);
  RoundWorld world(config);
  world.Join("a");
  world.Advance(absl::Seconds(8));
  ASSERT_TRUE(world.end);
  EXPECT_EQ(world.end->state, v1::FINISHED);
  EXPECT_TRUE(world.client("a").goodbye->run_over());
}

TEST(End, AFailedAggregateFailsTheRun) {
  RoundWorld world(SmallRun(1, 5));
  world.aggregate_status = absl::InvalidArgumentError("not finite");
  world.Join("a");
  world.Answer("a");
  ASSERT_TRUE(world.end);
  EXPECT_EQ(world.end->state, v1::FAILED);
  EXPECT_THAT(world.end->reason, HasSubstr("not finite"));
  EXPECT_TRUE(world.checkpoints.empty());
}

TEST(End, AFailedCentralEvaluationFailsTheRun) {
  v1::RunConfig config = SmallRun(1, 5);
  config.mutable_evaluation()->set_test_set(true);
  RoundWorld world(config);
  world.central = [](int64_t) { return absl::InternalError("no test set"); };
  world.Join("a");
  world.Answer("a");
  ASSERT_TRUE(world.end);
  EXPECT_EQ(world.end->state, v1::FAILED);
  EXPECT_THAT(world.end->reason, HasSubstr("no test set"));
}

}  // namespace
}  // namespace parley

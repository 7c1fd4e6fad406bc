// Clients that are gone for longer than their lease: what they have done counts
// when they come back in time, and nobody waits for them without end.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/wire/offer.h"
#include "server/round/phase.h"
#include "tests/unit/round_machine/round_world.h"

namespace parley {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

// Breaks the client's connection until its lease is over.
void Lose(RoundWorld& world, const std::string& name,
          const std::vector<std::string>& awake) {
  world.Break(name);
  world.Advance(absl::Seconds(22), awake);
  ASSERT_TRUE(world.Said(name + " is lost: no heartbeat for 15s"));
}

void Leave(RoundWorld& world, const std::string& name) {
  v1::ClientMessage leave;
  leave.mutable_leave()->set_reason("bye");
  world.Say(name, leave);
}

v1::RunConfig Default(int clients, int rounds) {
  v1::RunConfig config = SmallRun(clients, rounds);
  config.mutable_cohort()->clear_too_few();
  return config;
}

TEST(Lost, GoesOnWithItsTaskWhenItIsBack) {
  RoundWorld world(SmallRun(2, 1));
  world.Join("a");
  world.Join("b");
  const v1::UpdateReady done = world.Update("a");
  Lose(world, "a", {"b"});
  world.Answer("b");
  world.Join("a");
  EXPECT_EQ(world.client("a").tasks, 2);
  EXPECT_EQ(world.client("a").task->task().attempt(), 1);
  world.Ready("a", done);
  ASSERT_EQ(world.client("a").grants, 1);
  world.Upload("a");
  ASSERT_TRUE(world.end);
  EXPECT_EQ(world.folded[0].size(), 2u);
  EXPECT_EQ(world.Outcomes()["a"], "");
}

TEST(Lost, GoesOnWithItsUploadWhereItStopped) {
  RoundWorld world(SmallRun(2, 1));
  world.Join("a");
  world.Join("b");
  world.Ready("a");
  const TransferId upload = world.OpenUpload("a");
  world.Break("a");
  world.End(upload, absl::UnavailableError("broke"), 16);
  world.Advance(absl::Seconds(22), {"b"});
  EXPECT_TRUE(world.Said("a is lost"));
  world.Join("a");
  EXPECT_EQ(world.client("a").tasks, 1);  // it is known to be done
  ASSERT_EQ(world.client("a").grants, 2);
  EXPECT_EQ(world.client("a").grant->offset(), 16u);
  world.Upload("a");
  world.Answer("b");
  EXPECT_TRUE(world.end);
}

TEST(Lost, AnUploadThatStillRunsAsTheLeaseEndsIsNotLost) {
  for (const uint64_t staged : {uint64_t{20}, uint64_t{48}}) {
    RoundWorld world(SmallRun(2, 1));
    world.answers_cancelled = false;
    world.Join("a");
    world.Join("b");
    world.Ready("a");
    const TransferId upload = world.OpenUpload("a");
    Lose(world, "a", {"b"});
    ASSERT_EQ(world.total(), 48u);
    world.End(upload, absl::AbortedError("cancelled"), staged);
    if (staged < world.total()) {
      world.Join("a");
      ASSERT_EQ(world.client("a").grants, 2);
      EXPECT_EQ(world.client("a").grant->offset(), staged);
      world.Upload("a");
    }
    world.Answer("b");
    ASSERT_TRUE(world.end);
    EXPECT_EQ(world.folded[0].size(), 2u);
  }
}

TEST(Lost, HearsThatItsAnswerCountedMeanwhile) {
  for (const bool same_process : {true, false}) {
    RoundWorld world(SmallRun(2, 2));
    world.Join("a");
    world.Join("b");
    world.Answer("a");
    Lose(world, "a", {"b"});
    world.Answer("b");
    ASSERT_EQ(world.folded.size(), 1u);
    same_process ? world.Join("a") : world.Restart("a");
    ASSERT_EQ(world.client("a").overs.size(), same_process ? 1u : 0u);
    if (same_process) {
      EXPECT_TRUE(world.client("a").overs[0].counted());
    }
    EXPECT_EQ(world.client("a").task->task().round(), 2);
  }
}

TEST(Lost, WhoseWorkIsAnothersNowIsTold) {
  v1::RunConfig config = SmallRun(3, 1);
  config.mutable_cohort()->set_max(2);
  RoundWorld world(config);
  for (const std::string name : {"a", "b", "c"}) world.Join(name);
  std::vector<std::string> drawn, left;
  for (const std::string name : {"a", "b", "c"}) {
    (world.client(name).tasks ? drawn : left).push_back(name);
  }
  ASSERT_EQ(drawn.size(), 2u);
  const v1::UpdateReady done = world.Update(drawn[0]);
  Lose(world, drawn[0], {drawn[1], left[0]});
  EXPECT_EQ(world.client(left[0]).tasks, 1);
  world.Join(drawn[0]);
  EXPECT_EQ(world.client(drawn[0]).tasks, 1);
  ASSERT_FALSE(world.client(drawn[0]).overs.empty());
  EXPECT_THAT(world.client(drawn[0]).overs.back().reason(),
              HasSubstr("another client replaced"));
  world.Ready(drawn[0], done);
  EXPECT_FALSE(world.client(drawn[0]).verdict->accepted());
  world.Answer(drawn[1]);
  world.Answer(left[0]);
  ASSERT_TRUE(world.end);
  EXPECT_THAT(world.folded[0], ElementsAre(drawn[1], left[0]));
}

TEST(Lost, CountsWhereNobodyWaitsForItButOthersAreAtWork) {
  v1::RunConfig config = SmallRun(3, 1);
  config.mutable_cohort()->set_too_few(v1::Cohort::SKIP);
  config.mutable_cohort()->set_quorum(0.6);
  for (const bool same_process : {true, false}) {
    RoundWorld world(config);
    for (const std::string name : {"a", "b", "c"}) world.Join(name);
    world.Answer("b");
    Lose(world, "a", {"b", "c"});
    same_process ? world.Join("a") : world.Restart("a");
    if (same_process) world.Answer("a");
    EXPECT_FALSE(world.end);
    world.Answer("c");
    ASSERT_TRUE(world.end);
    EXPECT_EQ(world.folded[0].size(), same_process ? 3u : 2u);
  }
}

// ------------------------------------------------------- rounds that go on

TEST(Patience, ARoundGoesOnAfterAMinuteWithoutWhoIsGone) {
  for (const bool waits : {false, true}) {
    v1::RunConfig config = waits ? SmallRun(3, 2) : Default(3, 2);
    RoundWorld world(config);
    for (const std::string name : {"a", "b", "c"}) world.Join(name);
    Leave(world, "a");
    world.Answer("b");
    world.Advance(absl::Seconds(40), {"b", "c"});
    world.Answer("c");
    world.Advance(absl::Seconds(59), {"b", "c"});
    EXPECT_THAT(world.folded, IsEmpty());
    EXPECT_EQ(world.Said("ending this round without them in"), !waits);
    EXPECT_EQ(world.status->awaited(), waits ? 1 : 0);
    world.Advance(absl::Seconds(2), {"b", "c"});
    ASSERT_EQ(world.folded.size(), waits ? 0u : 1u);
    if (waits) continue;
    EXPECT_TRUE(
        world.Said("round 1 continues with 2 of 3 responses, without a"));
    EXPECT_EQ(world.Outcomes()["a"], "left: bye");
    // The next one opens without it, at once.
    EXPECT_EQ(world.client("b").task->task().round(), 2);
    world.Answer("b");
    world.Answer("c");
    ASSERT_TRUE(world.end);
    EXPECT_EQ(world.end->state, v1::FINISHED);
  }
}

TEST(Patience, WhoIsBackInTimeChangesNothing) {
  RoundWorld world(Default(3, 1));
  for (const std::string name : {"a", "b", "c"}) world.Join(name);
  world.Answer("b");
  world.Answer("c");
  Lose(world, "a", {"b", "c"});
  world.Advance(absl::Seconds(30), {"b", "c"});
  world.Join("a");
  world.Advance(absl::Minutes(10), {"a", "b", "c"});  // at work
  EXPECT_THAT(world.folded, IsEmpty());
  world.Answer("a");
  ASSERT_TRUE(world.end);
  EXPECT_EQ(world.folded[0].size(), 3u);
}

TEST(Patience, NobodyAtWorkIsCutOff) {
  RoundWorld world(Default(3, 1));
  for (const std::string name : {"a", "b", "c"}) world.Join(name);
  Leave(world, "a");
  world.Answer("b");
  world.Advance(absl::Minutes(10), {"b", "c"});
  EXPECT_THAT(world.folded, IsEmpty());
  world.Answer("c");
  world.Advance(absl::Seconds(61), {"b", "c"});
  EXPECT_TRUE(world.end);
}

TEST(Patience, LessThanHalfOrTheQuorumIsNotEnough) {
  for (const double quorum : {1.0, 0.7}) {
    v1::RunConfig config = Default(4, 1);
    config.mutable_cohort()->set_quorum(quorum);
    RoundWorld world(config);
    for (const std::string name : {"a", "b", "c", "d"}) world.Join(name);
    Leave(world, "a");
    Leave(world, "b");
    world.Answer("c");
    if (quorum < 1) {
      world.Answer("d");
    } else {
      Leave(world, "d");
    }
    world.Advance(absl::Minutes(5), {"c", "d"});
    EXPECT_THAT(world.folded, IsEmpty()) << quorum;
  }
}

TEST(Patience, ARoundWaitsForAHoldOnlyIfTheSiteIsRunningItsQuery) {
  for (const auto cause : {v1::Cause::OTHER, v1::Cause::RUNNING_QUERY}) {
    RoundWorld world(Default(2, 2));
    v1::Register hello = world.Hello("c");
    hello.add_features(kReviewsFeature);
    world.Join("c", hello);
    v1::ClientMessage accept;
    *accept.mutable_register_() = hello;
    world.Say("c", accept);
    world.Join("a");
    world.Join("b");
    world.Answer("a");
    world.Answer("c");  // The first round began without b.
    ASSERT_EQ(world.client("b").tasks, 1);
    world.Answer("a");
    world.Answer("b");
    v1::ClientMessage hold;
    hold.mutable_leave()->mutable_cause()->set_code(cause);
    hold.mutable_leave()->set_temporary(true);
    world.Say("c", hold);
    EXPECT_EQ(world.folded.size(), cause == v1::Cause::RUNNING_QUERY ? 1U : 2U);
  }
}

TEST(Patience, AClientThatAlwaysFailsHoldsNobodyUp) {
  RoundWorld world(Default(3, 2));
  for (const std::string name : {"a", "b", "c"}) world.Join(name);
  int failed = 0;
  const auto run = [&](absl::Duration most) {
    const size_t rounds = world.folded.size();
    world.Answer("b");
    world.Answer("c");
    for (absl::Duration d; d < most && world.folded.size() == rounds;
         d += absl::Seconds(1)) {
      if (world.client("a").tasks > failed) {
        failed = world.client("a").tasks;
        world.Fail("a", "disk full");
      }
      world.Advance(absl::Seconds(1), {"a", "b", "c"});
    }
    return world.folded.size() - rounds;
  };
  EXPECT_EQ(run(absl::Minutes(4)), 1u);
  EXPECT_TRUE(world.Said("with 2 of 3 responses, without a (failing)"));
  EXPECT_EQ(run(absl::Minutes(2)), 1u);  // it is known by now
  EXPECT_TRUE(world.end);
}

TEST(Patience, ARunThatIsUnderWayDoesWithHalfOfItsParts) {
  for (const bool back : {true, false}) {
    RoundWorld world(Default(3, 2));
    world.Join("a");
    world.Join("b");
    world.Advance(absl::Minutes(5), {"a", "b"});
    EXPECT_EQ(world.client("a").tasks, 0);  // the first waits for all
    world.Join("c");
    world.aggregates = false;
    for (const std::string name : {"a", "b", "c"}) world.Answer(name);
    Leave(world, "c");
    world.Step(event::Aggregated{absl::OkStatus(), 1});
    world.Advance(absl::Seconds(55), {"a", "b"});
    EXPECT_EQ(world.client("a").tasks, 1);
    if (back) world.Restart("c");
    world.Advance(absl::Seconds(6), {"a", "b", "c"});
    EXPECT_EQ(world.client("a").tasks, 2);
    EXPECT_EQ(world.records.back().round_opened().cohort_size(), back ? 3 : 2);
  }
}

// -------------------------------------------------------------- evaluations

void SayUnable(RoundWorld& world, const std::string& name) {
  v1::ClientMessage message;
  v1::TaskFailed& failed = *message.mutable_task_failed();
  *failed.mutable_task() = world.client(name).task->task();
  failed.set_reason("holds no rows out");
  failed.set_unable(true);
  world.Say(name, message);
}

TEST(NoRows, LeavesAClientOutOfEvaluations) {
  v1::RunConfig config = SmallRun(3, 2);
  config.mutable_evaluation()->set_held_out(true);
  RoundWorld world(config);
  for (const std::string name : {"a", "b", "c"}) world.Join(name);
  for (int round = 1; round <= 2; ++round) {
    for (const std::string name : {"a", "b", "c"}) world.Answer(name);
    ASSERT_EQ(world.client("a").task->kind(), v1::EVALUATE);
    world.Answer("a");
    if (round == 1) {
      SayUnable(world, "b");
      EXPECT_THAT(world.client("b").overs.back().reason(),
                  HasSubstr("no rows"));
    }
    EXPECT_EQ(world.client("b").task->kind(),
              round == 1 ? v1::EVALUATE : v1::TRAIN);
    world.Answer("c");
    ASSERT_EQ(world.reports.size(), static_cast<size_t>(round));
    EXPECT_EQ(world.Outcomes(v1::EVALUATE),
              (std::map<std::string, std::string>{{"a", ""}, {"c", ""}}));
  }
  ASSERT_TRUE(world.end);
  EXPECT_EQ(world.end->state, v1::FINISHED);
}

// As a released client does that has none.
TEST(NoRows, AClientThatFailsEachEvaluationIsLeftOutInTheEnd) {
  v1::RunConfig config = Default(2, 2);
  config.mutable_evaluation()->set_held_out(true);
  RoundWorld world(config);
  world.Join("a");
  world.Join("b");
  for (int round = 1; round <= 2; ++round) {
    world.Answer("a");
    world.Answer("b");
    world.Answer("a");  // evaluates
    int failed = 0;
    while (world.reports.size() < static_cast<size_t>(round) && failed < 100) {
      if (world.client("b").tasks > failed) {
        failed = world.client("b").tasks;
        world.Fail("b", "holds no rows out");
      }
      world.Advance(absl::Seconds(1), {"a", "b"});
    }
    // And once to train in each round.
    EXPECT_EQ(world.client("b").tasks, Phase::kMaxFailures + 2);
  }
  EXPECT_TRUE(world.end);
}

TEST(NoRows, AnEvaluationForWhichNobodyIsLeftEnds) {
  v1::RunConfig config = SmallRun(2, 2);
  config.mutable_evaluation()->set_held_out(true);
  RoundWorld world(config);
  world.Join("a");
  world.Join("b");
  for (int round = 1; round <= 2; ++round) {
    world.Answer("a");
    world.Answer("b");
    if (round == 1) {
      SayUnable(world, "a");
      SayUnable(world, "b");
      EXPECT_TRUE(world.Said("none of the selected clients has rows"));
    }
  }
  ASSERT_TRUE(world.end);
  EXPECT_EQ(world.end->state, v1::FINISHED);
  EXPECT_FALSE(world.status->has_loss());
}

TEST(NoRows, AnEvaluationWhoseClientsAreGoneEndsAfterAMinute) {
  v1::RunConfig config = Default(2, 2);
  config.mutable_evaluation()->set_held_out(true);
  RoundWorld world(config);
  v1::Register trains = world.Hello("b");
  trains.mutable_kinds()->Truncate(1);
  world.Join("a");
  world.Join("b", trains);
  world.Answer("a");
  world.Answer("b");
  ASSERT_EQ(world.client("a").task->kind(), v1::EVALUATE);
  Leave(world, "a");
  world.Advance(absl::Seconds(59), {"b"});
  EXPECT_EQ(world.reports.size(), 0u);
  world.Advance(absl::Seconds(2), {"b"});
  EXPECT_TRUE(world.Said(
      "evaluation continues with 0 of 1 response, without a (left)"));
  ASSERT_EQ(world.client("b").task->task().round(), 2);
  world.Answer("b");
  ASSERT_TRUE(world.end);
  EXPECT_EQ(world.end->state, v1::FINISHED);
}

// ------------------------------------------- a coordinator that was resumed

// As it is after an earlier term has opened round 1 for these.
RoundWorld ResumedFor(const v1::RunConfig& config,
                      const std::vector<std::string>& names) {
  std::map<int64_t, v1::RoundOpened> opened;
  opened[1].set_round(1);
  for (const std::string& name : names) {
    opened[1].add_cohort()->set_client(name);
  }
  return RoundWorld(config, {}, 0, {}, {}, {}, std::move(opened));
}

TEST(Resumed, OpensItsRoundForTheSameClients) {
  v1::RunConfig config = SmallRun(4, 2);
  config.mutable_cohort()->set_min(1);
  RoundWorld world = ResumedFor(config, {"c", "a", "b"});
  EXPECT_TRUE(world.Said("waiting for 3 of the 3 clients of round 1"));
  for (const std::string name : {"a", "d", "b"}) world.Join(name);
  EXPECT_EQ(world.client("a").tasks, 0);
  world.Join("c");
  for (const std::string name : {"a", "b", "c"}) world.Answer(name);
  EXPECT_THAT(world.folded, ElementsAre(ElementsAre("c", "a", "b")));
  EXPECT_EQ(world.client("d").task->task().round(), 2);  // drawn as ever
}

TEST(Resumed, OthersThatComeFirstDoNotMeanThatNobodyFits) {
  RoundWorld world = ResumedFor(SmallRun(1, 1), {"a"});
  world.Step(event::MisfitNoted{"south-1", "other names"});
  world.Advance(absl::Seconds(19));
  EXPECT_FALSE(world.status->no_client_fits());
  world.Advance(absl::Seconds(1));
  EXPECT_TRUE(world.status->no_client_fits());
}

TEST(Resumed, RoundsThatTakeLongAreAllSaved) {
  RoundWorld world(SmallRun(1, 4));
  world.Join("a");
  for (const int seconds : {59, 2, 1, 61}) {
    world.Advance(absl::Seconds(seconds), {"a"});
    world.Answer("a");
  }
  EXPECT_THAT(world.checkpoints, ElementsAre("2", "4 last"));
}

TEST(Resumed, DoesNotWaitLongForWhoDoesNotComeBack) {
  v1::RunConfig config = SmallRun(4, 2);
  config.mutable_cohort()->set_min(1);
  RoundWorld world = ResumedFor(config, {"c", "a", "b"});
  world.Join("a");
  world.Join("b");
  world.Advance(absl::Seconds(19), {"a", "b"});
  EXPECT_EQ(world.client("a").tasks, 0);
  world.Advance(absl::Seconds(2), {"a", "b"});
  EXPECT_EQ(world.client("a").tasks, 1);
}

}  // namespace
}  // namespace parley

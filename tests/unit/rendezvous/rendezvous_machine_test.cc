#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"
#include "common/wire/failure.h"
#include "common/wire/peer_checkpoint.h"
#include "common/wire/protocol.h"
#include "server/run/farewell.h"
#include "tests/support/warning_texts.h"
#include "tests/unit/rendezvous/rendezvous_world.h"

namespace parley {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

// "name@address ..." by index.
std::string Text(const v1::Membership& membership) {
  std::string text = absl::StrCat("epoch ", membership.epoch(), ":");
  for (const v1::Membership::Member& member : membership.member()) {
    absl::StrAppend(&text, " ", member.index(), "=", member.name(), "@",
                    member.address());
  }
  return text;
}

void JoinAll(RendezvousWorld& world, int peers) {
  for (int i = 0; i < peers; ++i) {
    world.Join(std::string(1, static_cast<char>('a' + i)),
               absl::StrCat("h:", i + 1));
  }
}

TEST(RendezvousMachineTest, PeersAreNumberedByPartOnceAllListen) {
  RendezvousWorld world(GossipRun(3, 5));
  v1::Register hello = world.Hello("c");
  hello.set_part(0);
  hello.set_peer_address("h:3");
  world.Join("c", hello);
  world.Join("a", "h:1");
  world.Join("b", world.Hello("b"));  // does not listen yet
  EXPECT_EQ(world.peer("a").memberships.size(), 0u);
  world.Advance(absl::Milliseconds(100));
  EXPECT_EQ(world.status->state(), v1::WAITING);
  EXPECT_THAT(world.status->detail(), HasSubstr("waiting for 1 more peer (3 "
                                                "of 3 registered, 2 ready)"));
  EXPECT_THAT(world.status->detail(), HasSubstr("; ready: a, c"));
  world.Join("b", "h:2");
  for (const char* name : {"a", "b", "c"}) {
    ASSERT_EQ(world.peer(name).memberships.size(), 1u) << name;
    EXPECT_EQ(Text(world.peer(name).memberships[0]),
              "epoch 0: 0=c@h:3 1=a@h:1 2=b@h:2");
  }
  EXPECT_EQ(world.records.size(), 1u);
  EXPECT_EQ(world.peer("a").welcome->part(), 1);
  world.Advance(absl::Milliseconds(100));
  EXPECT_EQ(world.status->state(), v1::RUNNING);
}

TEST(RendezvousMachineTest, PeersWithDataOfTheirOwnAreNumberedByName) {
  v1::RunConfig config = GossipRun(2, 5);
  config.mutable_data()->clear_train();
  RendezvousWorld world(config);
  world.Join("b", "h:2");
  world.Join("a", "h:1");
  ASSERT_EQ(world.peer("b").memberships.size(), 1u);
  EXPECT_EQ(Text(world.peer("b").memberships[0]), "epoch 0: 0=a@h:1 1=b@h:2");
}

TEST(RendezvousMachineTest, WaitsForPeersToLoadTheirSortedParts) {
  RendezvousWorld world(GossipRun(2, 5));
  const auto hello = [&world](const std::string& name) {
    v1::Register result = world.Hello(name);
    result.add_features(kPartChangeFeature);
    result.set_peer_address(name + ":1");
    return result;
  };
  world.Join("b", hello("b"));
  world.Join("a", hello("a"));
  EXPECT_EQ(world.peer("a").welcome->part(), 0);
  EXPECT_EQ(world.peer("b").welcome->part(), 1);
  for (const std::string name : {"b", "a"}) {
    EXPECT_TRUE(world.peer("a").memberships.empty());
    v1::ClientMessage ready;
    *ready.mutable_register_() = hello(name);
    world.Say(name, ready);
  }
  ASSERT_FALSE(world.peer("a").memberships.empty());
  EXPECT_EQ(Text(world.peer("a").memberships[0]), "epoch 0: 0=a@a:1 1=b@b:1");
}

TEST(RendezvousMachineTest, APeerThatWouldNotBringOrKeepItsModelIsRefused) {
  v1::RunConfig measures = GossipRun(2, 5), keeps = measures;
  measures.mutable_diagnostics()->mutable_average_direction();
  keeps.mutable_gossip()->set_keep_ensemble(true);
  for (const auto& [config, field] :
       {std::pair(measures, "diagnostics.average_direction"),
        std::pair(keeps, "gossip.keep_ensemble")}) {
    RendezvousWorld world(config);
    world.Join("old", world.Hello("old"));
    ASSERT_TRUE(world.peer("old").goodbye);
    EXPECT_THAT(world.peer("old").goodbye->reason(), HasSubstr(field));
  }
}

TEST(RendezvousMachineTest, SaysWhereAMeasurementIsMissing) {
  v1::RunConfig config = GossipRun(2, 5);
  config.mutable_diagnostics()->mutable_average_direction()->set_every(2);
  RendezvousWorld world(config);
  for (const char* name : {"a", "b"}) {
    v1::Register hello = world.Hello(name);
    hello.add_features("diagnostics.average_direction");
    hello.set_peer_address("h:1");
    world.Join(name, hello);
  }
  for (const int round : {1, 2, 3}) {
    for (const char* name : {"a", "b"}) world.Report(name, round);
  }
  EXPECT_THAT(
      world.said,
      testing::Contains(HasSubstr("average_direction was skipped")).Times(1));
}

TEST(RendezvousMachineTest, WhoCannotBeAPeerIsToldWhy) {
  RendezvousWorld world(GossipRun(2, 5));
  v1::Register hello = world.Hello("old");
  hello.clear_features();
  world.Join("old", hello);
  EXPECT_THAT(world.peer("old").goodbye->reason(),
              HasSubstr("lacks the feature \"gossip\""));
  EXPECT_FALSE(world.peer("old").goodbye->retry());
  hello = world.Hello("own");
  hello.set_wants_part(false);
  world.Join("own", hello);
  EXPECT_THAT(world.peer("own").goodbye->reason(), HasSubstr("part:auto"));
  for (const std::string& address :
       {std::string("nowhere"), std::string(":7"), std::string("a b:7"),
        std::string(300, 'a') + ":7"}) {
    hello = world.Hello("where");
    hello.set_peer_address(address);
    world.Join("where", hello);
    EXPECT_THAT(world.peer("where").goodbye->reason(), HasSubstr("HOST:PORT"))
        << address;
    world.peer("where").goodbye.reset();
  }
  world.Join("a", "h:1");
  world.Join("b", world.Hello("b"));
  world.Join("third", "h:9");
  EXPECT_THAT(world.peer("third").goodbye->reason(),
              HasSubstr("cannot admit 'third'"));
  world.Join("b", "h:2");
  world.Join("late", "h:9");
  EXPECT_THAT(world.peer("late").goodbye->reason(),
              HasSubstr("all 2 partitions are already assigned"));
  EXPECT_FALSE(world.end);
}

TEST(RendezvousMachineTest, AClientThatDeclinesFreesItsPlace) {
  RendezvousWorld world(GossipRun(2, 5));
  world.Join("a", "h:1");
  for (const char* name : {"b", "c", "d"}) world.Join(name, world.Hello(name));
  world.AdvanceWith(absl::Seconds(3), {"a", "b"});
  EXPECT_FALSE(world.peer("c").welcome);
  world.Leave("b", "it lacks the model");
  EXPECT_TRUE(world.peer("c").welcome);
  world.Join("c", "h:3");
  EXPECT_TRUE(world.Said("all 2 peers are ready"));
  ASSERT_TRUE(world.peer("d").goodbye);
  EXPECT_THAT(world.peer("d").goodbye->reason(), HasSubstr("already assigned"));
  EXPECT_FALSE(world.peer("d").goodbye->retry());
}

TEST(RendezvousMachineTest, DoesNotPauseForASiteThatHasDeclined) {
  for (const auto cause : {v1::Cause::OTHER, v1::Cause::DECLINED}) {
    v1::RunConfig config = GossipRun(3, 50);
    config.mutable_cohort()->set_min(2);
    config.mutable_gossip()->set_edge_seconds(30);
    RendezvousWorld world(config);
    for (const std::string name : {"a", "b", "c"}) {
      v1::Register hello = world.Hello(name);
      hello.set_peer_address(name + ":1");
      hello.mutable_peer_status()->set_keeps_checkpoints(true);
      world.Join(name, hello);
    }
    v1::ClientMessage message;
    message.mutable_leave()->mutable_cause()->set_code(cause);
    message.mutable_leave()->set_unfit(true);
    world.Say("c", message);
    EXPECT_EQ(world.Said("so that peers can return"),
              cause == v1::Cause::OTHER);
  }
}

// Resumes a run of a, b and c. The first two return with a checkpoint of `cut`.
void ResumeTwoOfThree(RendezvousWorld& world,
                      const std::vector<std::string>& cut) {
  for (const std::string name : {"a", "b", "c"}) world.Join(name, name + ":1");
  world.Resume(10);
  for (const int index : {0, 1}) {
    v1::Register hello = world.Hello(cut[index]);
    hello.set_incarnation(2);
    hello.set_peer_address(cut[index] + ":1");
    hello.mutable_peer_status()->set_keeps_checkpoints(true);
    *hello.mutable_peer_status()->add_checkpoint() =
        CheckpointHead(0, 0, 10, cut, index);
    world.Join(cut[index], hello);
  }
}

TEST(RendezvousMachineTest, JudgesRoundsWhoseReportsARestartHasLost) {
  for (const double growth : {0.8, 1.5}) {
    RendezvousWorld world(GossipRun(2, 8));
    const std::vector<std::string> names = {"a", "b"};
    for (const std::string& name : names) world.Join(name, name + ":1");
    world.Resume(0);
    for (const int index : {0, 1}) {
      v1::Register hello = world.Hello(names[index]);
      hello.set_incarnation(2);
      hello.set_peer_address(names[index] + ":1");
      hello.mutable_peer_status()->set_keeps_checkpoints(true);
      v1::PeerCheckpoint& head = *hello.mutable_peer_status()->add_checkpoint();
      head = CheckpointHead(0, 0, 8, names, index);
      for (int i = 0; i < 8; ++i) head.add_losses(std::pow(growth, i));
      world.Join(names[index], hello);
    }
    ASSERT_EQ(world.end.has_value(), growth > 1);
    EXPECT_EQ(world.Said("resuming after round 8"), growth < 1);
    if (growth < 1) continue;
    EXPECT_EQ(world.end->state, v1::FAILED);
    EXPECT_EQ(world.end->cause, v1::Cause::DIVERGED);
  }
}

TEST(RendezvousMachineTest, AStopDoesNotHideThatANeededPeerHasDiverged) {
  v1::RunConfig config = GossipRun(3, 50);
  config.mutable_cohort()->set_min_to_continue(3);
  RendezvousWorld world(config);
  for (const std::string name : {"a", "b", "c"}) world.Join(name, name + ":1");
  world.Step(event::StopRequested{"stopped", v1::STOPPED});
  ASSERT_FALSE(world.end);
  world.Leave("a", "its loss has exploded", v1::Cause::DIVERGED);
  ASSERT_TRUE(world.end);
  EXPECT_EQ(world.end->state, v1::FAILED);
  EXPECT_EQ(world.end->cause, v1::Cause::DIVERGED);
}

// A site of a stopped run joins again first, and lists its checkpoints later.
TEST(RendezvousMachineTest,
     DoesNotStartOverBeforeAPeerHasListedItsCheckpoints) {
  RendezvousWorld world(GossipRun(2, 50));
  const std::vector<std::string> names = {"a", "b"};
  const auto announce = [&](int index, const std::vector<int>& rounds) {
    v1::Register hello = world.Hello(names[index]);
    hello.set_peer_address(names[index] + ":1");
    v1::PeerStatus& status = *hello.mutable_peer_status();
    status.set_keeps_checkpoints(true);
    for (const int round : rounds) {
      *status.add_checkpoint() = CheckpointHead(0, 0, round, names, index);
    }
    world.Join(names[index], hello);
  };
  for (const int index : {0, 1}) announce(index, {});
  world.Resume(10);
  for (const std::string& name : names) world.Join(name, world.Hello(name));
  for (const int index : {0, 1}) announce(index, {0, 10});
  EXPECT_FALSE(world.Said("resuming after round 0"));
  EXPECT_TRUE(world.Said("resuming after round 10 with all 2 peers"));
}

void Decline(RendezvousWorld& world, const std::string& name, bool is_too_old) {
  v1::Register hello = world.Hello(name);
  hello.set_incarnation(2);
  if (is_too_old) hello.clear_features();
  world.Join(name, hello);
  if (is_too_old) return;
  v1::ClientMessage message;
  message.mutable_leave()->set_reason("the model is not allowed");
  message.mutable_leave()->set_unfit(true);
  world.Say(name, message);
}

TEST(RendezvousMachineTest, ResumesAtOnceWithoutASiteThatCannotTakePart) {
  for (const bool is_too_old : {false, true}) {
    v1::RunConfig config = GossipRun(3, 50);
    config.mutable_cohort()->set_min(2);
    config.mutable_gossip()->set_edge_seconds(30);
    RendezvousWorld world(config);
    ResumeTwoOfThree(world, {"a", "b", "c", "former"});
    EXPECT_FALSE(world.Said("resuming after round"));
    Decline(world, "c", is_too_old);
    EXPECT_TRUE(world.Said("resuming after round 10 with 2 peers"));
    for (const char* name : {"a", "b"}) world.Report(name, 11, 1, /*epoch=*/1);
    ASSERT_EQ(world.reports.size(), 1);
    EXPECT_THAT(
        TextsOf(world.reports[0].warnings),
        testing::ElementsAre(testing::AllOf(
            HasSubstr("site c: absent"), testing::Not(HasSubstr("allowed")))));
  }
}

TEST(RendezvousMachineTest, LetsTheNextRunStartIfItNeedsASiteThatHasDeclined) {
  v1::RunConfig config = GossipRun(3, 50);
  config.mutable_cohort()->set_min_to_continue(3);
  RendezvousWorld world(config);
  ResumeTwoOfThree(world, {"a", "b", "c"});
  world.AdvanceWith(absl::Seconds(1), {"a", "b"});
  EXPECT_FALSE(world.status->blocked());
  Decline(world, "c", /*is_too_old=*/false);
  world.AdvanceWith(absl::Seconds(1), {"a", "b"});
  EXPECT_TRUE(world.status->blocked());
}

TEST(RendezvousMachineTest, AResumedRunNamesOnlyThePeersThatItAwaits) {
  for (const int minimum : {2, 3}) {
    v1::RunConfig config = GossipRun(3, 50);
    config.mutable_cohort()->set_min_to_continue(minimum);
    RendezvousWorld world(config);
    ResumeTwoOfThree(world, {"a", "b", "c"});
    world.AdvanceWith(absl::Seconds(1), {"a", "b"});
    EXPECT_FALSE(world.Said("was restarted"));
    EXPECT_THAT(
        world.status->detail(),
        testing::EndsWith(minimum == 2
                              ? "for the others: c has not reconnected"
                              : "at least 3 needed): c has not reconnected"));
  }
}

TEST(RendezvousMachineTest, ARunThatLacksANeededSiteFailsAtItsOwnLimit) {
  v1::RunConfig config = GossipRun(3, 50);
  config.mutable_cohort()->set_min_to_continue(3);
  config.mutable_gossip()->set_edge_seconds(60);
  config.mutable_limits()->set_unfit_seconds(20);
  RendezvousWorld world(config);
  world.works = false;
  ResumeTwoOfThree(world, {"a", "b", "c"});
  Decline(world, "c", /*is_too_old=*/false);
  world.AdvanceWith(absl::Seconds(15), {"a", "b"});
  EXPECT_FALSE(world.end);
  world.AdvanceWith(absl::Seconds(15), {"a", "b"});
  ASSERT_TRUE(world.end);
  EXPECT_THAT(world.end->reason, HasSubstr("limits.unfit_seconds"));
}

TEST(RendezvousMachineTest, SurplusClientStaysConnectedUntilTheRunBegins) {
  RendezvousWorld world(GossipRun(2, 5));
  for (const char* name : {"a", "b", "c"}) world.Join(name, world.Hello(name));
  world.AdvanceWith(absl::Minutes(5), {"a", "b"});
  EXPECT_FALSE(world.peer("c").goodbye);
  EXPECT_GE(world.peer("c").notices, 30);  // A client gives up after 20 s.
  for (const std::string name : {"a", "b"}) world.Join(name, name + ":1");
  ASSERT_TRUE(world.peer("c").goodbye);
  EXPECT_FALSE(world.peer("c").goodbye->retry());
}

TEST(RendezvousMachineTest, ASurplusSiteWithItsOwnDataJoinsTheRun) {
  v1::RunConfig config = GossipRun(2, 50);
  config.mutable_data()->clear_train();
  RendezvousWorld world(config);
  const auto join = [&world](const std::string& name, bool listens) {
    v1::Register hello = world.Hello(name);
    hello.set_wants_part(false);
    if (listens) hello.set_peer_address(name + ":1");
    world.Join(name, hello);
  };
  for (const char* name : {"a", "b", "c"}) join(name, /*listens=*/false);
  for (const char* name : {"a", "b"}) join(name, /*listens=*/true);
  ASSERT_TRUE(world.peer("c").welcome);
  join("c", /*listens=*/true);
  world.AdvanceWith(absl::Seconds(10), {"a", "b", "c"});
  EXPECT_TRUE(world.Said(": 3 peers"));
}

TEST(RendezvousMachineTest, FailsAtOnceIfANeededSiteHasNoUsableRows) {
  RendezvousWorld world(GossipRun(2, 5));
  for (const char* name : {"a", "b"}) world.Join(name, world.Hello(name));
  v1::ClientMessage message;
  message.mutable_leave()->set_reason("column x has the code -99");
  message.mutable_leave()->set_unfit(true);
  message.mutable_leave()->mutable_cause()->set_code(v1::Cause::NO_ROWS);
  world.Say("b", message);
  ASSERT_TRUE(world.end);
  EXPECT_EQ(world.end->state, v1::FAILED);
  EXPECT_THAT(world.end->reason, HasSubstr("b: column x has the code -99"));
}

TEST(RendezvousMachineTest, APeerWhoseReportIsLostStillCounts) {
  v1::RunConfig config = GossipRun(2, 3);
  config.mutable_data()->clear_train();
  config.mutable_gossip()->set_send_result(false);
  RendezvousWorld world(config);
  for (const std::string name : {"a", "b"}) {
    v1::Register hello = world.Hello(name);
    hello.set_wants_part(false);
    hello.set_peer_address(name + ":1");
    world.Join(name, hello);
  }
  for (const int round : {1, 2, 3}) world.Report("a", round);
  for (const int round : {1, 3}) world.Report("b", round);
  for (const char* name : {"a", "b"}) world.Done(name);
  ASSERT_EQ(world.reports.size(), 3U);
  EXPECT_THAT(world.reports[1].counted, testing::ElementsAre("a", "b"));
}

TEST(RendezvousMachineTest, PeersDiscardADivergedModelAlsoAfterAStop) {
  const auto model = [](v1::Cause::Code cause) {
    return FarewellOf(v1::STOPPED, cause, /*resumes=*/false).final_model();
  };
  EXPECT_EQ(model(v1::Cause::DIVERGED), v1::Goodbye::WITHHELD);
  EXPECT_NE(model(v1::Cause::OTHER), v1::Goodbye::WITHHELD);
}

TEST(RendezvousMachineTest, ASiteThatComesTooLateIsNamedInTheLastRound) {
  v1::RunConfig config = GossipRun(2, 1);
  config.mutable_data()->clear_train();
  config.mutable_gossip()->set_send_result(false);
  RendezvousWorld world(config);
  const auto join = [&world](const std::string& name) {
    v1::Register hello = world.Hello(name);
    hello.set_wants_part(false);
    hello.set_peer_address(name + ":1");
    world.Join(name, hello);
  };
  for (const char* name : {"a", "b"}) join(name);
  for (const char* name : {"a", "b"}) world.Report(name, 1);
  join("late");
  for (const char* name : {"a", "b"}) world.Done(name);
  ASSERT_TRUE(world.end);
  EXPECT_THAT(world.reports.back().asked,
              testing::ElementsAre("a", "b", "late"));
  EXPECT_THAT(world.reports.back().counted, testing::ElementsAre("a", "b"));
}

TEST(RendezvousMachineTest, OnlyPeersThatTheRunAsksForGetIn) {
  v1::RunConfig config = GossipRun(2, 5);
  config.mutable_cohort()->add_clients("north-*");
  RendezvousWorld world(config);
  world.Join("south-1", world.Hello("south-1"));
  EXPECT_THAT(world.peer("south-1").goodbye->reason(),
              HasSubstr("cohort.clients"));
  world.Advance(absl::Milliseconds(100));
  EXPECT_TRUE(world.status->no_client_fits());
  world.Join("north-1", "h:1");
  world.Advance(absl::Milliseconds(100));
  EXPECT_FALSE(world.status->no_client_fits());
  EXPECT_EQ(world.status->detail(),
            "waiting for 1 more peer named north-* (1 of 2 registered, 1 "
            "ready); ready: north-1");
  // Released peers would refuse it.
  EXPECT_FALSE(world.peer("north-1").welcome->config().has_cohort());
  world.Join("north-2", "h:2");
  EXPECT_EQ(world.peer("north-1").memberships.size(), 1u);
}

TEST(RendezvousMachineTest, ARoundIsToldOnceAllHaveReportedIt) {
  RendezvousWorld world(GossipRun(3, 4));
  JoinAll(world, 3);
  world.Report("a", 1, 1);
  world.Report("b", 1, 2);
  world.Report("a", 2, 7);
  EXPECT_EQ(world.peer("a").taken, 0);  // a peer keeps what is not told yet
  EXPECT_EQ(world.reports.size(), 0u);
  world.Report("c", 1, 6);
  EXPECT_EQ(world.peer("c").taken, 1);
  ASSERT_EQ(world.reports.size(), 1u);
  EXPECT_EQ(world.reports[0].round, 1);
  EXPECT_DOUBLE_EQ(*world.reports[0].train_loss, 3);
  EXPECT_THAT(world.reports[0].counted, ElementsAre("a", "b", "c"));
  EXPECT_EQ(world.reports[0].bytes_up, 300u);
  world.Report("c", 1, 100);  // again
  EXPECT_EQ(world.reports.size(), 1u);
  world.Advance(absl::Milliseconds(100));
  EXPECT_EQ(world.status->round(), 2);
  EXPECT_EQ(world.status->done(), 1);
  EXPECT_DOUBLE_EQ(world.status->measures().at(kLocalLoss), 3);
}

TEST(RendezvousMachineTest, WhomARoundWaitsForIsSaid) {
  RendezvousWorld world(GossipRun(3, 2));
  JoinAll(world, 3);
  world.Report("a", 1);
  world.Report("c", 1);
  world.Advance(RendezvousMachine::kSayEvery + absl::Seconds(1));
  EXPECT_EQ(world.said.back(), "round 1: waiting for b");
  // After the last one all are waited for until they are done.
  for (int64_t round : {1, 2, 3}) world.Report("b", round);
  world.Done("b");
  world.Report("c", 2);
  world.AdvanceWith(RendezvousMachine::kSayEvery + absl::Seconds(1),
                    {"a", "b", "c"});
  EXPECT_EQ(world.said.back(), "round 2: waiting for a, c");
}

TEST(RendezvousMachineTest, TheEndHasTheAverageAndItsEvaluation) {
  RendezvousWorld world(GossipRun(2, 1));
  JoinAll(world, 2);
  for (const char* name : {"a", "b"}) {
    world.Report(name, 1);
    world.Report(name, 2);  // the average
  }
  EXPECT_EQ(world.reports.size(), 0u);  // the last round waits for the end
  world.Done("a");
  EXPECT_FALSE(world.end);
  world.Done("b");
  ASSERT_TRUE(world.end);
  EXPECT_EQ(world.end->state, v1::FINISHED);
  ASSERT_EQ(world.reports.size(), 1u);
  EXPECT_EQ(world.reports[0].round, 1);
  EXPECT_EQ(world.reports[0].model_hash, 5u);
  EXPECT_DOUBLE_EQ(*world.reports[0].test_set.accuracy, 0.9);
  EXPECT_EQ(world.reports[0].evaluations.size(), 2u);
  EXPECT_EQ(world.reports[0].bytes_up, 400u);  // with those of the average
  EXPECT_TRUE(world.peer("a").goodbye->run_over());
  EXPECT_DOUBLE_EQ(world.status->accuracy(), 0.9);
  EXPECT_EQ(world.status->round(), 1);
  EXPECT_FALSE(world.Said("differ"));
}

TEST(RendezvousMachineTest, PeersEndTogetherOnceAMeasureIsReached) {
  v1::RunConfig config = GossipRun(2, 100);
  config.mutable_stop()->set_loss(0.5);
  RendezvousWorld world(config);
  v1::Register old = world.Hello("old");
  world.Join("old", old);
  EXPECT_THAT(world.peer("old").goodbye->reason(), HasSubstr("stop.loss"));
  for (const char* name : {"a", "b"}) {
    v1::Register hello = world.Hello(name);
    hello.add_features("stop.loss");
    hello.set_peer_address("h:1");
    world.Join(name, hello);
  }
  const auto report = [&world](int64_t round, double loss) {
    for (const char* name : {"a", "b"}) {
      v1::ClientMessage message;
      v1::PeerReport& told = *message.mutable_peer_reports()->add_report();
      told.set_round(round);
      told.set_omega(1);
      (*told.mutable_evaluation())["loss"] = loss;
      world.Say(name, message);
    }
  };
  for (int64_t round = 1; round < 4; ++round) {
    world.AdvanceWith(absl::Seconds(1), {"a", "b"});
    report(round, 0.7);
  }
  EXPECT_EQ(world.peer("a").memberships.back().last_round(), 0);
  world.AdvanceWith(absl::Seconds(1), {"a", "b"});
  report(4, 0.4);
  // Two more, and those of two seconds.
  const int64_t last = world.peer("a").memberships.back().last_round();
  EXPECT_EQ(last, 4 + 2 + 2);
  EXPECT_EQ(world.records.back().membership().last_round(), last);
  for (int64_t round = 5; round <= last + 1; ++round) report(round, 0.3);
  world.Done("a");
  world.Done("b");
  ASSERT_TRUE(world.end);
  EXPECT_EQ(world.end->state, v1::FINISHED);
  EXPECT_EQ(world.end->reason,
            "stop.loss was reached in round 4, by the mean over the peers' own "
            "models");
  EXPECT_EQ(world.reports.back().round, last);
}

// What the run is for is one model: a script must not take any of several.
TEST(RendezvousMachineTest, ARunThatEndsWithSeveralModelsHasFailed) {
  struct Case {
    bool a, b, c;  // who has the average, as it says
    const char* reason;
  };
  for (const Case& c :
       {Case{true, false, false,
             "use the model of a, which is the exact average; 2 peers kept "
             "their own models"},
        Case{true, true, true,
             "this is unexpected, because each peer reports that the final "
             "averaging succeeded"},
        Case{false, false, false,
             "the final averaging failed (see the peers' logs)"}}) {
    SCOPED_TRACE(c.reason);
    RendezvousWorld world(GossipRun(3, 1));
    JoinAll(world, 3);
    world.Report("a", 1);
    world.Done("a", 5, c.a);
    world.Done("b", 6, c.b);
    world.Done("c", 7, c.c);
    ASSERT_TRUE(world.end);
    EXPECT_EQ(world.end->state, v1::FAILED);
    EXPECT_EQ(world.end->reason,
              absl::StrCat("all rounds are done; but the peers ended with 3 "
                           "different models: ",
                           c.reason));
    EXPECT_EQ(world.offers_average, !c.a);
    EXPECT_EQ(world.status->state(), v1::FAILED);
    EXPECT_EQ(world.status->models(), 3);
    EXPECT_EQ(world.reports.back().metrics.at("models"), 3);
    EXPECT_FALSE(world.peer("a").goodbye->run_over());
  }
}

// However they came to it.
TEST(RendezvousMachineTest, OneModelIsEnough) {
  RendezvousWorld world(GossipRun(2, 1));
  JoinAll(world, 2);
  world.Report("a", 1);
  world.Break("b");
  world.Done("a", 5, /*averaged=*/false);
  world.AdvanceWith(absl::Seconds(16), {"a"});
  ASSERT_TRUE(world.end);
  EXPECT_EQ(world.end->state, v1::FINISHED);
  EXPECT_EQ(world.status->models(), 0);
  EXPECT_FALSE(world.reports.back().metrics.contains("models"));
}

TEST(RendezvousMachineTest, ARunThatWasOverEndsAgainAsItDid) {
  RendezvousWorld world(GossipRun(2, 1));
  JoinAll(world, 2);
  world.Done("a", 5, /*averaged=*/false);
  world.Done("b", 6, /*averaged=*/false);
  ASSERT_TRUE(world.end);
  const v1::RunStatus before = *world.status;
  world.end.reset();
  world.status.reset();
  world.Resume(1, before);
  ASSERT_TRUE(world.end);
  EXPECT_EQ(world.end->state, v1::FAILED);
  EXPECT_EQ(world.end->reason, before.detail());
  EXPECT_EQ(world.status->models(), 2);
}

TEST(RendezvousMachineTest, ADeadPeerIsNotedAndTheOthersEndTheRun) {
  RendezvousWorld world(GossipRun(3, 3));
  JoinAll(world, 3);
  world.Break("c");
  world.AdvanceWith(absl::Seconds(16), {"a", "b"});
  EXPECT_TRUE(world.Said("c is lost: no heartbeat for 15s"));
  for (const char* name : {"a", "b"}) world.Report(name, 1);
  ASSERT_EQ(world.reports.size(), 1u);  // nobody waits for it
  EXPECT_THAT(world.reports[0].counted, ElementsAre("a", "b"));
  world.Done("a");
  EXPECT_FALSE(world.end);
  world.Done("b");
  ASSERT_TRUE(world.end);
  EXPECT_EQ(world.end->state, v1::FINISHED);
  EXPECT_THAT(world.end->reason,
              HasSubstr("2 of 3 peers completed all rounds: c is lost"));
}

TEST(RendezvousMachineTest, APeerThatIsElsewhereIsToldToAll) {
  RendezvousWorld world(GossipRun(2, 3));
  JoinAll(world, 2);
  world.Break("b");
  world.Join("b", "h:22");
  EXPECT_EQ(Text(world.peer("a").memberships.back()),
            "epoch 0: 0=a@h:1 1=b@h:22");
  EXPECT_EQ(Text(world.peer("b").memberships.back()),
            "epoch 0: 0=a@h:1 1=b@h:22");
  EXPECT_EQ(world.records.size(), 2u);
  // The same again is nothing new to others.
  const size_t told = world.peer("a").memberships.size();
  world.Break("b");
  world.Join("b", "h:22");
  EXPECT_EQ(world.peer("a").memberships.size(), told);
}

TEST(RendezvousMachineTest, AResumedOneKnowsItsPeersAndTakesWhatTheyKept) {
  RendezvousWorld world(GossipRun(2, 4));
  JoinAll(world, 2);
  for (const char* name : {"a", "b"}) world.Report(name, 1);
  world.reports.clear();
  world.Resume(1);
  EXPECT_EQ(world.status->state(), v1::RUNNING);
  world.Join("b", "h:2");  // parts are the same, whoever comes first
  EXPECT_EQ(world.peer("b").welcome->part(), 1);
  EXPECT_EQ(Text(world.peer("b").memberships.back()),
            "epoch 0: 0=a@h:1 1=b@h:2");
  for (int64_t round : {1, 2, 3}) world.Report("b", round);
  world.Done("b");
  EXPECT_FALSE(world.end);  // the other may still come
  world.Join("a", "h:1");
  for (int64_t round : {2, 3, 4}) world.Report("a", round);
  ASSERT_EQ(world.reports.size(), 2u);
  EXPECT_EQ(world.reports[0].round, 2);
  EXPECT_THAT(world.reports[1].counted, ElementsAre("a", "b"));
  world.Done("a");
  ASSERT_TRUE(world.end);
  EXPECT_EQ(world.end->reason, "all rounds are done");
}

TEST(RendezvousMachineTest, WhoDoesNotComeBackIsNotWaitedForForEver) {
  RendezvousWorld world(GossipRun(2, 4));
  JoinAll(world, 2);
  world.Resume(0);
  world.Join("a", "h:1");
  world.Done("a");
  EXPECT_FALSE(world.end);
  world.AdvanceWith(RendezvousMachine::kComeBack + absl::Seconds(1), {"a"});
  ASSERT_TRUE(world.end);
  EXPECT_THAT(world.end->reason, HasSubstr("b did not reconnect"));
}

TEST(RendezvousMachineTest, CollectsResultWhileOnePeerCannotFinish) {
  v1::RunConfig config = GossipRun(3, 1);
  config.mutable_gossip()->set_send_result(true);
  RendezvousWorld world(config);
  for (const std::string name : {"a", "b", "c"}) {
    v1::Register hello = world.Hello(name);
    hello.add_features("gossip.send_result");
    world.Join(name, hello);
    hello.set_peer_address(name + ":1");
    world.Join(name, hello);
  }
  world.Done("a");
  world.Done("b");
  EXPECT_FALSE(world.end);
  EXPECT_TRUE(world.peer("a").asked_for_result);
}

TEST(RendezvousMachineTest, StopEndsItForAll) {
  RendezvousWorld world(GossipRun(2, 4));
  JoinAll(world, 2);
  world.Step(event::StopRequested{"enough"});
  EXPECT_FALSE(world.end);  // It waits for the peers' average.
  world.Step(event::StopRequested{"enough"});
  ASSERT_TRUE(world.end);
  EXPECT_EQ(world.end->state, v1::STOPPED);
  EXPECT_FALSE(world.peer("a").goodbye->run_over());
  EXPECT_FALSE(world.peer("a").goodbye->retry());

  RendezvousWorld restarted(GossipRun(2, 4));
  JoinAll(restarted, 2);
  restarted.Step(event::StopRequested{"Terminated", v1::STOPPED, true});
  EXPECT_TRUE(restarted.peer("a").goodbye->retry());  // and its peer goes on
}

TEST(RendezvousMachineTest, ARunThatFitsNobodySaysWhyAndFailsInTheEnd) {
  v1::RunConfig config = GossipRun(2, 4);
  config.mutable_limits()->set_unfit_seconds(3600);
  RendezvousWorld world(config);
  world.Join("a", world.Hello("a"));
  v1::ClientMessage leave;
  leave.mutable_leave()->set_reason("has 4 features");
  leave.mutable_leave()->set_unfit(true);
  world.Say("a", leave);
  world.Advance(absl::Seconds(1));
  EXPECT_TRUE(world.status->no_client_fits());
  EXPECT_THAT(world.status->detail(), HasSubstr("a: has 4 features"));
  world.Advance(absl::Hours(1));
  ASSERT_TRUE(world.end);
  EXPECT_EQ(world.end->state, v1::FAILED);
}

TEST(RendezvousMachineTest, IdlePeersAreRemindedAndThenTheRunStepsAside) {
  v1::RunConfig config = GossipRun(2, 4);
  config.mutable_limits()->set_unfit_seconds(600);
  RendezvousWorld world(config);
  world.Join("a", "h:1");
  world.Join("b", "h:2");
  world.Report("a", 1);
  world.AdvanceWith(absl::Hours(1), {"a", "b"});
  EXPECT_FALSE(world.Said("no progress"));
  const size_t told = world.peer("b").memberships.size();
  world.works = false;
  world.AdvanceWith(absl::Minutes(5), {"a", "b"});
  EXPECT_TRUE(world.Said("no progress for"));
  EXPECT_GT(world.peer("b").memberships.size(), told);
  EXPECT_TRUE(world.status->blocked());
  world.AdvanceWith(absl::Minutes(7), {"a", "b"});
  ASSERT_TRUE(world.end);
  EXPECT_EQ(world.end->state, v1::FAILED);
}

TEST(RendezvousMachineTest, NonsenseCostsThePeerItsSessionAndNobodyElse) {
  RendezvousWorld world(GossipRun(2, 4));
  world.Join("a", "h:1");
  world.Report("a", 1);  // before the beginning
  EXPECT_TRUE(world.Said("has not started"));
  world.Join("b", "h:2");
  for (int i = 0; i < 10; ++i) world.Report("b", 99);
  ASSERT_TRUE(world.peer("b").goodbye);
  EXPECT_THAT(world.peer("b").goodbye->reason(),
              HasSubstr("too many invalid messages"));
  EXPECT_EQ(world.peer("b").session, 0u);
  EXPECT_NE(world.peer("a").session, 0u);
  v1::ClientMessage message;
  message.mutable_update_ready();
  world.Say("a", std::move(message));
  EXPECT_TRUE(world.Said("not used in a gossip run"));
  EXPECT_FALSE(world.end);
}

}  // namespace
}  // namespace parley

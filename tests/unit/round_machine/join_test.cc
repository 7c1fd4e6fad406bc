// Who gets in, who takes whose place, and what becomes of nonsense.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cmath>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/wire/protocol.h"
#include "server/registry/registry.h"
#include "tests/unit/round_machine/round_world.h"

namespace parley {
namespace {

using ::testing::HasSubstr;

TEST(Join, ASecondProcessOfANameDoesNotThrowTheFirstOneOut) {
  RoundWorld world(SmallRun(1, 2));
  world.Join("a");
  const SessionId session = world.client("a").session;
  const std::string token = world.client("a").welcome->token();
  v1::Register hello = world.Hello("a");
  hello.set_incarnation(2);
  const auto knock = [&] {
    v1::ClientMessage message;
    *message.mutable_register_() = hello;
    v1::ServerMessage answer;
    for (const RoundEffect& effect :
         world.Step(event::MessageReceived{world.Open(), message})) {
      const auto* const send = std::get_if<effect::Send>(&effect);
      if (send == nullptr) continue;
      EXPECT_NE(send->session, session);
      answer = send->message;
    }
    return answer;
  };
  for (int i = 0; i < 3; ++i) {  // it is restarted again and again
    EXPECT_THAT(knock().goodbye().reason(), HasSubstr("connected as 'a'"));
    EXPECT_TRUE(knock().goodbye().retry());
  }
  world.Answer("a");
  EXPECT_EQ(world.folded.size(), 1u);

  world.Break("a");  // the first one dies, and the second is let in at once
  world.Restart("a");
  EXPECT_NE(world.client("a").welcome->token(), token);
  world.Answer("a");
  EXPECT_TRUE(world.end);
}

TEST(Join, ANameIsFreeWhenItsLeaseIsOver) {
  RoundWorld world(SmallRun(1, 1));
  world.Join("a");  // its machine loses power: the connection stays
  world.Advance(absl::Seconds(14));
  v1::Register hello = world.Hello("a");
  hello.set_incarnation(2);
  world.client("a").incarnation = 2;
  world.Join("a", hello);
  EXPECT_TRUE(world.client("a").goodbye);
  world.Advance(absl::Seconds(1));
  world.client("a").goodbye.reset();
  world.Join("a", hello);
  EXPECT_FALSE(world.client("a").goodbye);
  world.Answer("a");
  EXPECT_TRUE(world.end);
}

TEST(Join, ComingBackInANewSessionEndsTheOldOneWithoutAGoodbye) {
  RoundWorld world(SmallRun(2, 1));
  world.Join("a");
  world.Join("b");
  world.Join("a");  // the old connection has not been seen to break
  EXPECT_FALSE(world.client("a").goodbye);
  EXPECT_EQ(world.client("a").tasks, 2);  // the same task again
  EXPECT_EQ(world.client("a").task->task().attempt(), 1);
  world.Answer("a");
  world.Answer("b");
  EXPECT_TRUE(world.end);
}

TEST(Join, IsRefusedWithAReason) {
  RoundWorld world(SmallRun());
  const auto refusal = [&](auto change) {
    v1::Register hello = world.Hello("x");
    change(hello);
    world.client("x") = {};
    world.Join("x", hello);
    EXPECT_EQ(world.client("x").session, 0u);
    EXPECT_FALSE(world.client("x").welcome);
    EXPECT_TRUE(world.client("x").goodbye);
    EXPECT_FALSE(world.client("x").goodbye->retry());
    return world.client("x").goodbye->reason();
  };
  EXPECT_THAT(refusal([](auto& h) { h.set_name("a/b"); }), HasSubstr("name"));
  EXPECT_THAT(refusal([](auto& h) { h.set_incarnation(0); }),
              HasSubstr("incarnation"));
  EXPECT_THAT(refusal([](auto& h) { h.clear_encodings(); }),
              HasSubstr("ENCODING_FLOAT32"));
  EXPECT_THAT(refusal([](auto& h) { h.clear_kinds(); }),
              HasSubstr("support training"));
  EXPECT_THAT(refusal([](auto& h) {
                for (int i = 0; i < 1001; ++i) {
                  (*h.mutable_labels())[absl::StrCat(i)] = "x";
                }
              }),
              HasSubstr("1001 labels (--label); at most 1000"));
  EXPECT_THAT(refusal([](auto& h) {
                (*h.mutable_labels())["x"] = std::string(257, 'x');
              }),
              HasSubstr("key or value has 257 bytes"));
  EXPECT_THAT(refusal([](auto& h) {
                h.set_wants_part(true);
                h.set_part(4);
              }),
              HasSubstr("partition 4"));
}

TEST(Join, ACertificatesNameHolds) {
  RoundWorld world(SmallRun());
  for (const std::string name : {"a", "b"}) {
    const SessionId id = world.Open("a");
    v1::ClientMessage message;
    *message.mutable_register_() = world.Hello(name);
    bool welcomed = false;
    for (const auto& e : world.Step(event::MessageReceived{id, message})) {
      const auto* send = std::get_if<effect::Send>(&e);
      if (send == nullptr) continue;
      welcomed |= send->message.has_registered();
      if (name == "b") {
        EXPECT_THAT(send->message.goodbye().reason(), HasSubstr("certificate"));
      }
    }
    EXPECT_EQ(welcomed, name == "a");
  }
}

v1::Register WithPart(const RoundWorld& world, const std::string& name) {
  v1::Register hello = world.Hello(name);
  hello.set_wants_part(true);
  return hello;
}

TEST(Join, ANewcomerGetsTheDataOfOneThatIsGone) {
  RoundWorld world(SmallRun(2, 1));
  for (const std::string name : {"a", "b"}) {
    world.Join(name, WithPart(world, name));
  }
  EXPECT_EQ(world.records[0].part_given().client(), "a");
  EXPECT_EQ(world.records[1].part_given().part(), 1);
  world.Break("a");  // and its next process has another name
  const absl::Time gone = world.now();
  do {
    world.client("new").goodbye.reset();
    world.Join("new", WithPart(world, "new"));
    if (!world.client("new").goodbye) break;
    EXPECT_TRUE(world.client("new").goodbye->retry());
    world.Advance(absl::Seconds(5));
    world.Beat("b");
  } while (world.now() < gone + absl::Minutes(5));
  EXPECT_EQ(world.now(), gone + absl::Seconds(15) + kPartClaim);
  EXPECT_EQ(world.client("new").welcome->part(), 0);
  world.Answer("b");
  world.Answer("new");
  EXPECT_TRUE(world.end);
}

TEST(Join, AResumedRunGivesItsClientsTheirPartsBack) {
  RoundWorld world(SmallRun(2, 5), {}, /*committed=*/1, {},
                   {{"a", 1}, {"b", 0}});
  world.Join("new", WithPart(world, "new"));
  EXPECT_TRUE(world.client("new").goodbye->retry());
  for (const std::string name : {"a", "b"}) {
    world.Join(name, WithPart(world, name));
  }
  EXPECT_EQ(world.client("a").welcome->part(), 1);
  EXPECT_EQ(world.client("b").welcome->part(), 0);
  // Whoever does not come back is not waited for without end.
  RoundWorld other(SmallRun(2, 5), {}, /*committed=*/1, {},
                   {{"a", 1}, {"b", 0}});
  other.Advance(kPartClaim);
  other.Join("new", WithPart(other, "new"));
  EXPECT_EQ(other.client("new").welcome->part(), 0);
}

TEST(Join, ARunThatFitsNobodySaysWhyAndFailsInTheEnd) {
  v1::RunConfig config = SmallRun(1, 1);
  config.mutable_limits()->set_unfit_seconds(3600);
  const auto leave = [](RoundWorld& world) {
    v1::ClientMessage message;
    message.mutable_leave()->set_reason("has 4 features");
    message.mutable_leave()->set_unfit(true);
    world.Say("a", message);
  };
  RoundWorld world(config);
  world.Join("a");  // and round 1 begins
  leave(world);
  world.Advance(absl::Seconds(1));
  EXPECT_EQ(world.status->state(), v1::WAITING);
  EXPECT_TRUE(world.status->no_client_fits());
  EXPECT_THAT(world.status->detail(), HasSubstr("a: has 4 features"));
  v1::Register hello = world.Hello("b");
  hello.clear_kinds();
  world.Join("b", hello);
  world.Advance(absl::Minutes(59));
  EXPECT_TRUE(world.Said("b: this run needs clients that support training"));
  EXPECT_FALSE(world.end);
  world.Advance(absl::Minutes(1));
  ASSERT_TRUE(world.end);
  EXPECT_EQ(world.end->state, v1::FAILED);
  EXPECT_THAT(world.end->reason, HasSubstr("a: has 4 features"));

  // One that fits may still come.
  RoundWorld later(config);
  later.Join("a");
  leave(later);
  later.Advance(absl::Minutes(50));
  later.Join("b");
  EXPECT_FALSE(later.status->no_client_fits());
  later.Answer("b");
  ASSERT_TRUE(later.end);
  EXPECT_EQ(later.end->state, v1::FINISHED);
}

TEST(Join, TheWaitNamesOnlyAbsentClients) {
  v1::RunConfig config = SmallRun(2, 1);
  config.mutable_cohort()->add_clients("north");
  config.mutable_cohort()->add_clients("south");
  RoundWorld world(config);
  world.Join("north");
  world.Advance(absl::Seconds(10));
  EXPECT_THAT(world.status->detail(), HasSubstr("client named south ("));
}

TEST(Join, OnlyClientsThatTheRunAsksForGetIn) {
  v1::RunConfig config = SmallRun(1, 1);
  config.mutable_cohort()->add_clients("north-*");
  (*config.mutable_cohort()->mutable_label())["country"] = "de";
  RoundWorld world(config);
  world.Advance(absl::Seconds(10));
  EXPECT_EQ(world.status->detail(),
            "waiting for 1 more client named north-*, labelled country=de (0 "
            "of 1 registered)");
  world.Join("south-1");
  // Nothing about it will change while it runs.
  EXPECT_FALSE(world.client("south-1").goodbye->retry());
  EXPECT_THAT(world.client("south-1").goodbye->reason(),
              HasSubstr("cohort.clients"));
  // Others may come later, even after the default of limits.unfit_seconds.
  world.Advance(absl::Hours(25));
  EXPECT_TRUE(world.status->no_client_fits());
  v1::Register hello = world.Hello("north-1");
  (*hello.mutable_labels())["country"] = "de";
  world.Join("north-1", hello);
  ASSERT_TRUE(world.client("north-1").welcome);
  EXPECT_TRUE(world.client("north-1").task);

  // As one that was started anew, or says so in the same session.
  (*hello.mutable_labels())["country"] = "fr";
  v1::ClientMessage again;
  *again.mutable_register_() = hello;
  world.Say("north-1", again);
  EXPECT_THAT(world.client("north-1").goodbye->reason(),
              HasSubstr("country=de"));
  world.Advance(absl::Seconds(15));
  EXPECT_EQ(world.status->clients(), 0);
}

TEST(Join, AHostTellsOfClientsThatDoNotFit) {
  RoundWorld world(SmallRun(1, 1));
  world.Step(event::MisfitNoted{"south-1", "other names"});
  world.Advance(absl::Milliseconds(100));
  EXPECT_TRUE(world.status->no_client_fits());
  EXPECT_THAT(world.status->detail(), HasSubstr("south-1: other names"));
  world.Join("a");
  world.Answer("a");
  ASSERT_TRUE(world.end);
  EXPECT_EQ(world.end->state, v1::FINISHED);
}

TEST(Join, TellsWhenCertificatesEnd) {
  RoundWorld world(SmallRun(2, 1));
  world.Join("a", world.Hello("a"), absl::FromUnixSeconds(2'000'000'000));
  world.Join("b");
  world.Advance(absl::Milliseconds(100));
  ASSERT_EQ(world.status->client_size(), 2);
  for (const v1::ClientStatus& client : world.status->client()) {
    EXPECT_EQ(client.certificate_end(),
              client.name() == "a" ? 2'000'000'000 : 0);
  }
  world.Break("a");
  world.Advance(absl::Milliseconds(100));
  EXPECT_EQ(world.status->client(0).certificate_end(), 0);
}

TEST(Join, AFullRunAsksToComeBackLater) {
  v1::RunConfig config = SmallRun();
  config.mutable_limits()->set_clients(1);
  RoundWorld world(config);
  world.Join("a");
  world.Join("b");
  EXPECT_TRUE(world.client("b").goodbye->retry());
  EXPECT_THAT(world.client("b").goodbye->reason(), HasSubstr("limits.clients"));
}

TEST(Join, AnotherRunIsRefused) {
  RoundWorld world(SmallRun());
  const SessionId id = world.Open();
  v1::ClientMessage message;
  message.set_run("other");
  *message.mutable_register_() = world.Hello("a");
  std::string reason;
  for (const auto& e : world.Step(event::MessageReceived{id, message})) {
    if (const auto* send = std::get_if<effect::Send>(&e)) {
      reason = send->message.goodbye().reason();
    }
  }
  EXPECT_THAT(reason, HasSubstr("run is 'test', not 'other'"));
}

TEST(Join, WhoeverDoesNotRegisterIsSentAway) {
  RoundWorld world(SmallRun());
  const SessionId silent = world.Open();
  const SessionId impatient = world.Open();
  v1::ClientMessage message;
  message.mutable_heartbeat();
  const auto ends = [](const std::vector<RoundEffect>& effects) {
    std::vector<SessionId> ended;
    for (const auto& e : effects) {
      if (const auto* end = std::get_if<effect::EndSession>(&e)) {
        ended.push_back(end->session);
      }
    }
    return ended;
  };
  EXPECT_THAT(ends(world.Step(event::MessageReceived{impatient, message})),
              ::testing::ElementsAre(impatient));
  EXPECT_LE(world.timer() - world.now(), absl::Seconds(15));
  world.Advance(absl::Seconds(16));
  // It is gone: what it says now goes nowhere.
  EXPECT_TRUE(world.Step(event::MessageReceived{silent, message}).empty());
}

TEST(Join, ACrowdThatDoesNotRegisterKeepsNobodyOut) {
  RoundWorld world(SmallRun(1, 1));
  world.keep_log = true;
  std::vector<SessionId> crowd;
  for (int i = 0; i < 3000; ++i) crowd.push_back(world.Open());
  EXPECT_THAT(world.log, HasSubstr("not registered yet; the maximum is 1000"));
  // The oldest are gone: what they say goes nowhere.
  v1::ClientMessage message;
  message.mutable_heartbeat();
  for (int i = 0; i < 3000; i += 100) {
    EXPECT_EQ(world.Step(event::MessageReceived{crowd[i], message}).empty(),
              i < 2000)
        << i;
  }
  world.Join("a");
  world.Answer("a");
  EXPECT_TRUE(world.end);
}

TEST(Join, AFloodOfMessagesEndsItsSessionOnly) {
  RoundWorld world(SmallRun(2, 1));
  world.Join("a");
  world.Join("b");
  v1::ClientMessage progress;
  *progress.mutable_progress()->mutable_task() = world.client("a").task->task();
  int said = 0;
  while (!world.client("a").goodbye && said < 10000) {
    world.Say("a", progress);
    ++said;
  }
  EXPECT_GT(said, 100);
  EXPECT_LT(said, 1000);
  EXPECT_THAT(world.client("a").goodbye->reason(),
              HasSubstr("messages per second"));
  EXPECT_TRUE(world.client("a").goodbye->retry());
  EXPECT_FALSE(world.client("b").goodbye);
  world.Answer("b");
  world.Join("a");  // keeps its task
  world.Answer("a");
  EXPECT_TRUE(world.end);
}

TEST(Join, RegisteringAgainAndAgainIsAFloodToo) {
  RoundWorld world(SmallRun(2, 1));
  world.Join("a");
  v1::ClientMessage hello;
  *hello.mutable_register_() = world.Hello("a");
  for (int i = 0; i < 1000 && !world.client("a").goodbye; ++i) {
    world.Say("a", hello);
  }
  ASSERT_TRUE(world.client("a").goodbye);
  EXPECT_THAT(world.client("a").goodbye->reason(),
              HasSubstr("messages per second"));
}

TEST(Join, WhatTasksAndLeasesAskForIsNoFlood) {
  // Rounds that take no time, and a client that tells its progress.
  RoundWorld world(SmallRun(1, 5000));
  world.Join("a");
  for (int round = 0; round < 5000; ++round) {
    v1::ClientMessage progress;
    *progress.mutable_progress()->mutable_task() =
        world.client("a").task->task();
    world.Say("a", progress);
    world.Answer("a");
    ASSERT_FALSE(world.client("a").goodbye && !world.end) << round;
  }
  EXPECT_TRUE(world.end);

  v1::RunConfig config = SmallRun(1, 1);
  config.mutable_limits()->set_lease_seconds(0.1);
  RoundWorld hasty(config);
  hasty.Join("a");
  for (int i = 0; i < 5000; ++i) {
    hasty.Advance(
        absl::Milliseconds(hasty.client("a").welcome->heartbeat_ms()));
    hasty.Beat("a");
  }
  EXPECT_FALSE(hasty.client("a").goodbye);
}

TEST(Join, NonsenseIsPassedOverAndThenEnds) {
  RoundWorld world(SmallRun(2, 1));
  world.Join("a");
  world.Join("b");
  const SessionId id = world.client("a").session;
  v1::ClientMessage wrong_term;
  wrong_term.set_run("test");
  wrong_term.set_term(6);
  wrong_term.mutable_heartbeat();
  world.Step(event::MessageReceived{id, wrong_term});
  EXPECT_TRUE(world.Said("meant for another run"));
  v1::UpdateReady not_mine = world.Update("b");
  world.Ready("a", not_mine);
  EXPECT_TRUE(world.Said("not assigned to this client"));
  EXPECT_FALSE(world.client("a").goodbye);
  for (int i = 0; i < 8; ++i) world.Say("a", v1::ClientMessage());
  EXPECT_TRUE(world.client("a").goodbye);
  EXPECT_EQ(world.client("a").session, 0u);
  EXPECT_FALSE(world.end);
  world.Answer("b");
  world.Join("a");  // keeps its task
  world.Answer("a");
  EXPECT_TRUE(world.end);
}

TEST(Join, ProgressIsShownWhileTheTaskLasts) {
  RoundWorld world(SmallRun(2, 2));
  world.Join("a");
  world.Join("b");
  const auto say = [&world](double fraction, const v1::TaskId& task) {
    v1::ClientMessage message;
    *message.mutable_progress()->mutable_task() = task;
    message.mutable_progress()->set_fraction(fraction);
    world.Say("a", message);
    world.Advance(absl::Milliseconds(100));  // a status at most so often
  };
  const auto row = [&world](const std::string& name) {
    for (const v1::ClientStatus& client : world.status->client()) {
      if (client.name() == name) return client;
    }
    return v1::ClientStatus();
  };
  const v1::TaskId first = world.client("a").task->task();
  EXPECT_FALSE(row("a").has_progress());
  say(0.25, first);
  EXPECT_EQ(row("a").progress(), 0.25);
  EXPECT_FALSE(row("b").has_progress());
  say(0.5, first);
  EXPECT_EQ(row("a").progress(), 0.5);
  world.Advance(absl::Seconds(10));
  EXPECT_TRUE(world.Said("a (training, 50 %)"));

  // What is none is passed over, and said.
  for (const double wrong : {-0.1, 1.5, std::nan("")}) say(wrong, first);
  EXPECT_TRUE(world.Said("progress must be from 0 to 1, got 1.5"));
  EXPECT_TRUE(world.Said("from 0 to 1, got nan"));
  say(0.9, world.client("b").task->task());
  EXPECT_TRUE(world.Said("not assigned to this client"));
  EXPECT_EQ(row("a").progress(), 0.5);
  EXPECT_FALSE(world.client("a").goodbye);

  world.Answer("a");
  EXPECT_FALSE(row("a").has_progress());
  world.Answer("b");
  say(1, first);  // of the round before
  EXPECT_FALSE(row("a").has_progress());
}

TEST(Join, UnknownSessionsAndTransfersDoNoHarm) {
  RoundWorld world(SmallRun());
  world.Step(event::MessageReceived{99, {}});
  world.Step(event::SessionClosed{99, absl::OkStatus()});
  world.Step(event::TransferEnded{99, absl::OkStatus(), 1, 1});
  world.Step(event::Aggregated{absl::OkStatus(), 1});
  world.Step(event::CentrallyEvaluated{absl::InternalError("x")});
  EXPECT_FALSE(world.end);
}

TEST(Join, WaitingForClientsIsSaidEveryTenSeconds) {
  RoundWorld world(SmallRun(10, 1));
  for (const std::string name : {"a", "b", "c"}) world.Join(name);
  for (int i = 0; i < 5; ++i) {
    world.Advance(absl::Seconds(5));
    for (const std::string name : {"a", "b", "c"}) world.Beat(name);
  }
  EXPECT_EQ(world.client("a").notices.size(), 1u);  // it repeats it by itself
  EXPECT_EQ(world.client("a").notices[0],
            "waiting for 7 more clients (3 of 10 registered)");
  EXPECT_TRUE(world.Said("waiting for 7 more clients (3 of 10 registered)"));
  EXPECT_EQ(world.status->awaited(), 7);
  world.Join("d");
  world.Advance(absl::Seconds(11), {"a", "b", "c", "d"});
  EXPECT_EQ(world.client("a").notices.size(), 2u);
  EXPECT_EQ(world.client("d").notices.size(), 1u);
}

TEST(Join, ClientsThatWouldPassOverAFieldAreRefused) {
  v1::RunConfig config = SmallRun();
  config.mutable_local()->set_class_weight(v1::LocalAlgorithm::BALANCED);
  RoundWorld world(config);
  v1::Register hello = world.Hello("old");
  world.Join("old", hello);
  EXPECT_THAT(
      world.client("old").goodbye->reason(),
      HasSubstr("the run uses local.class_weight, which this client does "
                "not support"));
  hello = world.Hello("new");
  hello.add_features("local.class_weight");
  world.Join("new", hello);
  EXPECT_TRUE(world.client("new").welcome);
}

TEST(Join, PartsAreSortedByNameUnlessARoundWasOpened) {
  for (const bool resumed : {false, true}) {
    v1::RunConfig config = SmallRun(2);
    config.mutable_data()->mutable_train();
    config.mutable_data()->mutable_partition()->set_parts(2);
    std::map<int64_t, v1::RoundOpened> opened;
    if (resumed) opened[1].set_round(1);
    RoundWorld world(config, {}, 0, {}, {}, {}, opened);
    for (const std::string name : {"b", "a"}) {
      v1::Register hello = world.Hello(name);
      hello.set_wants_part(true);
      hello.add_features(kPartChangeFeature);
      world.Join(name, hello);
    }
    const std::map<std::string, int> expected = {{"a", resumed ? 1 : 0},
                                                 {"b", resumed ? 0 : 1}};
    std::map<std::string, int> recorded;
    for (const v1::JournalRecord& record : world.records) {
      if (!record.has_part_given()) continue;
      recorded[record.part_given().client()] = record.part_given().part();
    }
    EXPECT_EQ(recorded, expected);
    for (const auto& [name, part] : expected) {
      EXPECT_EQ(world.client(name).welcome->part(), part);
      EXPECT_TRUE(world.client(name).task);
    }
  }
}

}  // namespace
}  // namespace parley

#include "client/gossip/meeting/meeting_machine.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace parley::meeting_machine_test {
namespace {

using ::testing::HasSubstr;

struct EffectText {
  std::string operator()(const meeting::DialHost& e) {
    return absl::StrCat("dial ", e.link);
  }
  std::string operator()(const meeting::SendModel&) { return "send model"; }
  std::string operator()(const meeting::ReceiveModel& e) {
    return "receive " + e.peer;
  }
  std::string operator()(const meeting::Measure& e) {
    return "measure " + absl::StrJoin(e.peers, "");
  }
  std::string operator()(const meeting::GoOn&) { return "go on"; }
  std::string operator()(const gossip_effect::Send& e) {
    return absl::StrCat(v1::PeerMessage::descriptor()
                            ->FindFieldByNumber(e.message.kind_case())
                            ->name(),
                        " ", e.link);
  }
  std::string operator()(const gossip_effect::HangUp& e) {
    return absl::StrCat("hang up ", e.link);
  }
  std::string operator()(const gossip_effect::Say& e) { return e.text; }
};

v1::PeerMessage HelloOf(const std::string& name, int64_t round = 0) {
  v1::PeerMessage message;
  message.mutable_hello()->set_name(name);
  message.mutable_hello()->set_round(round);
  message.mutable_hello()->set_brings_model(true);
  return message;
}

// One of a, b and c, with 10 s of patience and 100 s in all.
struct Attendant {
  explicit Attendant(const std::string& name)
      : machine(
            {HelloOf(name).hello(), absl::Seconds(10), absl::Seconds(100)}) {}

  std::string Step(const meeting::Event& event) {
    std::vector<std::string> texts;
    for (const meeting::Effect& effect : machine.Step(event, now)) {
      texts.push_back(std::visit(EffectText(), effect));
    }
    return absl::StrJoin(texts, "; ");
  }
  std::string Arrive(int64_t round, bool has_model = true) {
    return Step(
        meeting::Arrived{{round, 99, {"a", "b", "c"}, "a:1"}, has_model});
  }
  std::string Hear(uint64_t link, const v1::PeerMessage& message) {
    return Step(gossip_event::Received{link, message});
  }
  std::string Visit(uint64_t link, const v1::PeerMessage& hello,
                    const std::string& certificate = "") {
    Step(gossip_event::Accepted{link, certificate});
    return Hear(link, hello);
  }
  std::string Model(uint64_t link, const absl::Status& status = {}) {
    return Step(gossip_event::PayloadEnded{link, status});
  }
  std::string Break(uint64_t link) {
    return Step(gossip_event::Closed{link, absl::UnavailableError("cut")});
  }
  std::string Wake(uint64_t chunks = 0) {
    now = machine.wake_at();
    return Step(meeting::Woken{chunks});
  }

  MeetingMachine machine;
  absl::Time now;
};

TEST(MeetingMachineTest, TheHostMeasuresInThePeersOrderAndThenLetsAllGo) {
  Attendant a("a");
  EXPECT_EQ(a.Visit(2, HelloOf("c", 5)), "hello 2");
  EXPECT_EQ(a.Step(meeting::Passed{4}), "");
  EXPECT_EQ(a.Arrive(5), "receive c; ready 2");
  EXPECT_EQ(a.Model(2), "");
  EXPECT_EQ(a.Visit(4, HelloOf("b", 5), "b"), "hello 4; receive b; ready 4");
  EXPECT_EQ(a.Model(4), "measure abc");
  EXPECT_EQ(a.Step(meeting::Measured{}),
            "received 2; hang up 2; received 4; hang up 4; go on");
  EXPECT_EQ(a.machine.wake_at(), absl::InfiniteFuture());
}

TEST(MeetingMachineTest, WhoIsMissingIsWaitedForOnceAndAgainWhenItIsBack) {
  Attendant a("a");
  const auto b_comes = [&a](int round) {
    a.Step(meeting::Measured{});
    a.Arrive(round);
    a.Visit(2UL * round, HelloOf("b", round));
    return a.Model(2UL * round);
  };
  EXPECT_EQ(b_comes(1), "");
  EXPECT_EQ(
      a.Wake(1),
      "round 1: measuring diagnostics.average_direction without the models of "
      "c; measure ab");
  EXPECT_EQ(a.now, absl::FromUnixSeconds(10));
  EXPECT_EQ(
      b_comes(2),
      "round 2: measuring diagnostics.average_direction without the models of "
      "c; measure ab");
  EXPECT_EQ(a.Visit(100, HelloOf("c", 1)), "goodbye 100; hang up 100");
  EXPECT_EQ(b_comes(3), "");
}

TEST(MeetingMachineTest, AModelThatMovesIsWaitedForButNotForEver) {
  Attendant a("a");
  a.Arrive(1);
  a.Visit(2, HelloOf("b", 1));
  for (int chunks = 1; chunks < 10; ++chunks) EXPECT_EQ(a.Wake(chunks), "");
  EXPECT_THAT(a.Wake(10),
              HasSubstr("wait_seconds; goodbye 2; hang up 2; go on"));
  EXPECT_EQ(a.now, absl::FromUnixSeconds(100));
}

TEST(MeetingMachineTest, StrangersGetNoRoomAndNoPeerGetsItTwice) {
  Attendant a("a");
  a.Arrive(1);
  v1::PeerMessage other = HelloOf("b", 1);
  other.mutable_hello()->set_run_id(7);
  EXPECT_EQ(a.Visit(2, other), "goodbye 2; hang up 2");
  EXPECT_EQ(a.Visit(4, HelloOf("b", 1), "c"), "goodbye 4; hang up 4");
  EXPECT_EQ(a.Visit(6, HelloOf("a", 1)), "hello 6");
  EXPECT_EQ(a.Model(6), "goodbye 6; hang up 6");
  a.Visit(8, HelloOf("b", 1));
  EXPECT_EQ(a.Model(8, absl::DataLossError("")), "goodbye 8; hang up 8");
  EXPECT_EQ(a.Visit(10, HelloOf("b", 1)), "hello 10");
  // It is ahead, and stays until its round has passed.
  EXPECT_THAT(a.Visit(12, HelloOf("c", 2)),
              HasSubstr("two peers are needed, but fewer arrived; goodbye 10; "
                        "hang up 10; go on"));
  EXPECT_EQ(a.Step(meeting::Passed{2}), "goodbye 12; hang up 12");
}

TEST(MeetingMachineTest, AGuestSendsItsModelOnceAndToTheHostAlone) {
  v1::PeerMessage ready, received;
  ready.mutable_ready();
  received.mutable_received();
  Attendant b("b");
  EXPECT_EQ(b.Arrive(1), "dial 3; hello 3");
  EXPECT_EQ(b.Hear(3, HelloOf("a")), "");
  EXPECT_EQ(b.Hear(3, ready), "send model");
  EXPECT_EQ(b.Hear(3, ready), "");
  EXPECT_EQ(b.Hear(3, received), "hang up 3; go on");
  b.Arrive(2);
  EXPECT_THAT(b.Hear(5, HelloOf("c")),
              HasSubstr("at the address of a; hang up 5; go on"));
  b.Arrive(3, /*has_model=*/false);
  b.Hear(7, HelloOf("a"));
  EXPECT_EQ(b.Hear(7, ready), "leave 7");
  EXPECT_THAT(b.Wake(), HasSubstr("wait_seconds; hang up 7; go on"));
}

TEST(MeetingMachineTest, AHostThatIsGoneIsDialledAgainInOneRoundOnly) {
  Attendant b("b");
  b.Arrive(1);
  EXPECT_EQ(b.Break(3), "hang up 3");
  EXPECT_EQ(b.Wake(), "dial 5; hello 5");
  EXPECT_THAT(
      b.Wake(),
      HasSubstr(
          "a (the peer that computes it) does not respond; hang up 5; go on"));
  EXPECT_EQ(b.now, absl::FromUnixSeconds(10));
  b.Arrive(2);
  EXPECT_THAT(b.Break(7),
              HasSubstr("no connection to a: cut; hang up 7; go on"));
}

TEST(MeetingMachineTest, NobodyWaitsAfterTheEnd) {
  Attendant a("a");
  a.Arrive(1);
  EXPECT_THAT(a.Step(meeting::Ended{}), HasSubstr("go on"));
  EXPECT_EQ(a.Visit(2, HelloOf("b", 2)), "goodbye 2; hang up 2");
  EXPECT_EQ(a.Arrive(2), "go on");
}

}  // namespace
}  // namespace parley::meeting_machine_test

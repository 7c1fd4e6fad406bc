// A run with `messages`, in virtual time.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>

#include "common/wire/coded_payload.h"
#include "tests/support/warning_texts.h"
#include "tests/unit/round_machine/round_world.h"

namespace parley {
namespace {

class MessagesTest : public testing::Test {
 protected:
  static v1::RunConfig Config() {
    v1::RunConfig config = SmallRun(/*clients=*/2);
    config.mutable_messages();
    config.clear_stop();
    return config;
  }

  void SetUp() override {
    Join("a");
    Join("b");
  }

  void Join(const std::string& name) {
    v1::Register hello = world_.Hello(name);
    hello.add_features("messages");
    world_.Join(name, hello);
  }

  void Send(const std::string& name,
            absl::Duration ttl = absl::InfiniteDuration()) {
    const auto body = std::make_shared<const std::string>("body");
    world_.Step(event::AppStep{
        .messages = {{++last_id_, name, "header", {body, *body}, ttl}}});
  }

  v1::UpdateReady ReplyOf(const std::string& name) {
    v1::UpdateReady reply = world_.Update(name);
    *reply.add_payloads() = MessagePayload(world_.total());
    return reply;
  }

  void Reply(const std::string& name) {
    world_.Ready(name, ReplyOf(name));
    world_.Upload(name);
  }

  int64_t MessageAt(const std::string& name) {
    return world_.client(name).task->model_version();
  }

  // Returns the outcomes since the last call, such as "1 OK, ".
  std::string Delivered() { return std::exchange(world_.delivered, ""); }

  RoundWorld world_{Config()};
  int64_t last_id_ = 0;
};

TEST_F(MessagesTest, EachClientGetsItsMessagesInOrderAndAcrossRounds) {
  Send("a");
  Send("a");
  Send("b");
  EXPECT_EQ(MessageAt("a"), 1);
  Reply("b");
  world_.Step(event::AppStep{.end_round = v1::RoundCommitted()});
  Reply("a");
  EXPECT_EQ(MessageAt("a"), 2);
  Reply("a");
  EXPECT_EQ(Delivered(), "3 OK, 1 OK, 2 OK, ");
  world_.Step(
      event::AppStep{.end_round = v1::RoundCommitted(), .finish = true});
  ASSERT_EQ(world_.reports.size(), 2u);
  EXPECT_EQ(world_.reports[1].round.outcomes_size(), 2);
  EXPECT_EQ(world_.end->state, v1::FINISHED);
  EXPECT_THAT(world_.checkpoints, testing::IsEmpty());
}

TEST_F(MessagesTest, AnAppThatSendsNothingForLongDoesNotBlockTheQueue) {
  Send("a");
  world_.Advance(absl::Minutes(2), {"a", "b"});
  Reply("a");
  world_.Advance(absl::Seconds(30), {"a", "b"});
  EXPECT_FALSE(world_.status->blocked());
  world_.Advance(absl::Minutes(1), {"a", "b"});
  EXPECT_TRUE(world_.status->blocked());
}

TEST_F(MessagesTest, ARestartOfASiteIsAWarningInTheResult) {
  world_.Break("a");
  v1::Register hello = world_.Hello("a");
  hello.add_features("messages");
  hello.set_incarnation(hello.incarnation() + 1);
  world_.Join("a", hello);
  world_.Step(event::AppStep{.end_round = v1::RoundCommitted()});
  EXPECT_THAT(
      TextsOf(world_.reports.at(0).warnings),
      testing::ElementsAre("site a: restarted, and lost its context.state"));
}

TEST_F(MessagesTest, ARepeatedReplyDoesNotAnswerTheNextMessage) {
  Send("a");
  Send("a");
  const v1::UpdateReady first = ReplyOf("a");
  Reply("a");
  world_.Ready("a", first);
  EXPECT_EQ(world_.client("a").grants, 1);
  EXPECT_EQ(Delivered(), "1 OK, ");
}

TEST_F(MessagesTest, AnInterruptedUploadResumesAfterAReconnect) {
  Send("a");
  world_.Ready("a", ReplyOf("a"));
  world_.End(world_.OpenUpload("a"), absl::UnavailableError("broke"), 3);
  world_.Break("a");
  Join("a");
  EXPECT_EQ(world_.client("a").grant->offset(), 3u);
  world_.Upload("a");
  EXPECT_EQ(Delivered(), "1 OK, ");
}

TEST_F(MessagesTest, ALostClientFailsAllOfItsMessagesAndMayReturn) {
  Send("a");
  Send("a");
  world_.Break("a");
  world_.Advance(absl::Minutes(2), {"b"});
  Send("a");
  EXPECT_EQ(Delivered(), "1 UNAVAILABLE, 2 UNAVAILABLE, 3 UNAVAILABLE, ");
  EXPECT_FALSE(world_.status->blocked());
  Join("a");
  Send("a");
  Reply("a");
  EXPECT_EQ(Delivered(), "4 OK, ");
}

TEST_F(MessagesTest, MessagesExpireInTheQueueAndAtTheClient) {
  Send("a", absl::Seconds(3));
  Send("a", absl::Seconds(1));
  Send("a");
  world_.Advance(absl::Seconds(4), {"a", "b"});
  EXPECT_EQ(Delivered(), "2 DEADLINE_EXCEEDED, 1 DEADLINE_EXCEEDED, ");
  EXPECT_EQ(MessageAt("a"), 3);
}

TEST_F(MessagesTest, AFailureOrAnInvalidReplyEndsOnlyItsMessage) {
  Send("a");
  Send("a");
  world_.Fail("a", "no data");
  v1::UpdateReady huge = ReplyOf("a");
  huge.mutable_payloads(0)->set_bytes(~uint64_t{0});
  world_.Ready("a", huge);
  EXPECT_EQ(Delivered(), "1 ABORTED, 2 ABORTED, ");
  EXPECT_FALSE(world_.end.has_value());
}

TEST_F(MessagesTest, AClientWithoutAnAppIsRefused) {
  world_.Join("old");
  EXPECT_THAT(world_.client("old").goodbye->reason(),
              testing::HasSubstr("the run uses messages"));
}

}  // namespace
}  // namespace parley

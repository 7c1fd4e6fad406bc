// How the pairwise machine ends: its neighbours go, the average, a stop.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "tests/unit/gossip/pairwise_fixture.h"

namespace parley::pairwise_machine_end_test {
namespace {

using ::testing::HasSubstr;

TEST_F(PairwiseTest, DrawsNobodyThatIsGone) {
  options_.rounds = 30;
  JoinWanting(2);
  Hear(kFromA, Leave());
  CommitWithC(1);
  for (int64_t step = 1; step < 20; ++step) {
    Step(in::Trained{absl::OkStatus()});
    ASSERT_TRUE(Has<out::Mix>());
    Step(in::Mixed{absl::OkStatus()});
    ASSERT_EQ(ReadyFor(to2_), step + 1);
    CommitWithC(step + 1);
  }
  Hear(to2_, Leave());
  Step(in::Trained{absl::OkStatus()});
  Step(in::Mixed{absl::OkStatus()});
  Step(in::Trained{absl::OkStatus()});
  EXPECT_TRUE(Has<out::Mix>()) << "alone";
}

TEST_F(PairwiseTest, GoesOnAnsweringUntilItsNeighboursAreDone) {
  options_.rounds = 1;
  JoinWanting(2);
  CommitWithC(1);
  Step(in::Trained{absl::OkStatus()});
  Step(in::Mixed{absl::OkStatus()});
  EXPECT_TRUE(SentPairing(kFromA, v1::PeerPairing::DONE));
  EXPECT_TRUE(SentPairing(to2_, v1::PeerPairing::DONE));
  TakeFromA(1);
  CommitWithA(1);
  HearPairing(kFromA, v1::PeerPairing::DONE);
  EXPECT_FALSE(Has<out::Exit>());
  HearPairing(to2_, v1::PeerPairing::ASK);
  CommitWithC(2);
  HearPairing(to2_, v1::PeerPairing::DONE);
  ASSERT_EQ(All<out::Exit>().size(), 1);
  EXPECT_TRUE(All<out::Exit>()[0].status.ok());
  EXPECT_EQ(Sent(kFromA, v1::PeerMessage::kLeave).size(), 1);
}

TEST_F(PairwiseTest, DoesNotWaitForEverForSlowOrDeadNeighbours) {
  options_.rounds = 1;
  JoinWanting(2);
  CommitWithC(1);
  now_ += absl::Seconds(10);
  Step(in::Trained{absl::OkStatus()});
  Step(in::Mixed{absl::OkStatus()});
  Step(in::Closed{kFromA, absl::UnavailableError("dead")});
  Pass(2 * kTimeout);
  EXPECT_FALSE(Has<out::Exit>()) << "c is up";
  Pass(pairwise_parts::PairwiseEnd::kPatience * (absl::Seconds(10) + kTimeout) -
       2 * kTimeout - absl::Seconds(1));
  Pass(absl::Seconds(0.5));  // It dials a again.
  EXPECT_FALSE(Has<out::Exit>());
  EXPECT_EQ(machine_->wake_at(), now_ + absl::Seconds(0.5));
  Pass(absl::Seconds(0.5));
  EXPECT_TRUE(Has<out::Exit>());
  EXPECT_THAT(Said(), HasSubstr("timed out waiting for the neighbours"));
}

// b has two neighbours on the path, and on the ring of all, too.
TEST_F(PairwiseTest, TheAverageBeginsWhenAllHaveVoted) {
  options_.rounds = 1;
  options_.final_average = true;
  const auto vote = [this](uint64_t link, char voters) {
    v1::PeerMessage message;
    message.mutable_ballot()->set_voters(std::string(1, voters));
    Hear(link, std::move(message));
  };
  const auto votes_sent = [this] {
    const auto sent = Sent(to2_, v1::PeerMessage::kBallot);
    return sent.empty() ? 0 : sent.back().ballot().voters()[0];
  };
  JoinWanting(2);
  CommitWithC(1);
  Step(in::Trained{absl::OkStatus()});
  Step(in::Mixed{absl::OkStatus()});
  HearPairing(kFromA, v1::PeerPairing::DONE);
  vote(kFromA, 0b001);
  EXPECT_EQ(votes_sent(), 0b001) << "c may still ask b for an exchange";
  HearPairing(to2_, v1::PeerPairing::DONE);
  EXPECT_EQ(votes_sent(), 0b011);
  ReconnectC();
  EXPECT_EQ(votes_sent(), 0b011) << "the votes may have been lost";
  EXPECT_FALSE(machine_->averages());
  vote(to2_, 0b100);
  EXPECT_TRUE(machine_->averages());
  EXPECT_FALSE(Has<out::Exit>());
}

TEST_F(PairwiseTest, TheNextRoundOfANeighbourSaysThatTheAverageBegan) {
  options_.rounds = 1;
  options_.final_average = true;
  JoinWanting(2);
  CommitWithC(1);
  Step(in::Trained{absl::OkStatus()});
  v1::PeerHello hello = HelloOf(0);
  hello.set_round(2);
  Step(in::Mixed{absl::OkStatus()});
  ReconnectA(hello);
  EXPECT_TRUE(machine_->averages());
}

TEST_F(PairwiseTest, ABrokenRingHasNoAverage) {
  options_.rounds = 1;
  options_.final_average = true;
  JoinWanting(2);
  CommitWithC(1);
  Step(in::Trained{absl::OkStatus()});
  Step(in::Mixed{absl::OkStatus()});
  HearPairing(to2_, v1::PeerPairing::DONE);
  Hear(kFromA, Leave());
  EXPECT_FALSE(machine_->averages());
  ASSERT_EQ(All<out::Exit>().size(), 1);
  EXPECT_TRUE(All<out::Exit>()[0].status.ok());
}

// Of the epoch without a the average is, as c is left.
TEST_F(PairwiseTest, ABrokenRingAveragesInTheEpochOfThoseWhoAreLeft) {
  options_.rounds = 1;
  options_.final_average = true;
  options_.epoch_wait = absl::Seconds(60);
  for (const bool comes : {true, false}) {
    SCOPED_TRACE(comes);
    JoinWanting(2);
    CommitWithC(1);
    Step(in::Trained{absl::OkStatus()});
    Step(in::Mixed{absl::OkStatus()});
    HearPairing(to2_, v1::PeerPairing::DONE);
    Hear(kFromA, Leave());
    Pass(absl::Seconds(59));
    EXPECT_FALSE(Has<out::Exit>());
    EXPECT_FALSE(machine_->averages());
    if (comes) {
      GossipMembership next;
      next.epoch = 1;
      next.first_round = 2;
      next.names = {"b", "c"};
      Step(in::MembershipChanged{next});
    } else {
      Pass(absl::Seconds(1));
    }
    EXPECT_EQ(machine_->averages(), comes);
    EXPECT_EQ(Has<out::Exit>(), !comes);
  }
}

TEST_F(PairwiseTest, StartedAnewItDoesNotWaitForTheDead) {
  for (const int64_t round : {1, 2}) {
    machine_ =
        std::make_unique<PairwiseMachine>(options_, plan_, 1, Rng(1, "jitter"));
    Step(in::Started{});
    Step(in::Accepted{kFromA, ""});
    v1::PeerHello hello = HelloOf(0);
    hello.set_round(round);
    HearHello(kFromA, hello);
    ASSERT_EQ(Has<out::Arm>(), round > 1) << "it copies a trained model";
    if (round > 1) {
      Step(in::PayloadEnded{kFromA, absl::OkStatus()});
      ASSERT_TRUE(Has<out::TakeModel>());
      Step(in::Staged{});
    }
    Pass(GossipMachine::kAloneAfter * kTimeout - absl::Seconds(1));
    EXPECT_FALSE(Has<out::Train>()) << "c may still come";
    Pass(absl::Seconds(1));
    ASSERT_EQ(Has<out::Train>(), round > 1) << "where a has begun before";
    if (round == 1) continue;
    EXPECT_EQ(All<out::Train>()[0].round, round);
  }
}

TEST_F(PairwiseTest, AStopAndAFailureAreTold) {
  JoinWanting(2);
  Step(in::StopRequested{"enough"});
  EXPECT_EQ(Sent(kFromA, v1::PeerMessage::kLeave).size(), 1);
  EXPECT_TRUE(Has<out::Exit>());
  JoinWanting(2);
  Step(in::Trained{absl::InternalError("diverged")});
  EXPECT_EQ(Sent(to2_, v1::PeerMessage::kLeave).size(), 1);
  EXPECT_EQ(All<out::Exit>()[0].status.message(), "diverged");
}

}  // namespace
}  // namespace parley::pairwise_machine_end_test

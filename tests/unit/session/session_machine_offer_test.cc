#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "tests/unit/session/session_machine_fixture.h"

namespace parley {
namespace {

using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;

// The site trains from 19:00 to 07:00 UTC.
class OfferTest : public SessionMachineTest {
 protected:
  static constexpr char kUnapproved[] = "waiting for approval";

  OfferTest() {
    v1::Site site;
    site.set_time_zone("UTC");
    v1::SiteHours& night = *site.add_hours();
    night.set_from("19:00");
    night.set_to("07:00");
    options_.hours = TrainingHours(site);
    options_.reviews = true;
    lease_ms_ = 3000;
  }

  static absl::Time At(int hour) {
    return absl::UnixEpoch() + absl::Hours(hour);
  }
  v1::ServerMessage Welcome() {
    v1::ServerMessage message = Registered();
    message.mutable_registered()->mutable_spec();
    *message.mutable_registered()->mutable_config() = config_;
    message.mutable_registered()->set_more_runs(true);
    return message;
  }
  Words Offer(bool survey = false) {
    v1::ServerMessage message = Welcome();
    message.mutable_registered()->clear_token();
    if (survey) message.mutable_registered()->clear_spec();
    return Receive(message);
  }
  Words Survey() {
    v1::ServerMessage message;
    *message.mutable_survey()->mutable_config() = config_;
    return Receive(message);
  }
  Words Reviewed(absl::StatusOr<std::string> awaits = "", int hour = 0) {
    return Step(session_event::Reviewed{review_, std::move(awaits), At(hour)});
  }
  void JoinOffered() {
    Start();
    Offer();
    ASSERT_THAT(Reviewed(), ElementsAre("register"));
    ASSERT_THAT(Receive(Welcome()), ElementsAre("make trainer"));
    TrainerMade();
  }

  v1::RunConfig config_;
};

TEST_F(OfferTest, HoldsTheRunUntilItIsApproved) {
  Start();
  EXPECT_THAT(Offer(), ElementsAre("review"));
  EXPECT_THAT(Reviewed(kUnapproved), ElementsAre("leave"));
  EXPECT_TRUE(sent_.leave().temporary());
  EXPECT_FALSE(sent_.leave().unfit());
  EXPECT_EQ(sent_.notice().kind(), v1::SiteNotice::AWAITING_APPROVAL);
  EXPECT_EQ(sent_.notice().run(), "run");
  EXPECT_THAT(Wake(), ElementsAre("review", "heartbeat"));
  EXPECT_THAT(Reviewed(kUnapproved), IsEmpty());
  EXPECT_THAT(Pass(absl::Minutes(5)), Not(Contains("hang up")));

  EXPECT_THAT(Reviewed(), ElementsAre("register"));
  EXPECT_TRUE(sent_.has_notice());
  EXPECT_EQ(sent_.notice().kind(), v1::SiteNotice::KIND_UNSPECIFIED);
  EXPECT_THAT(Receive(Welcome()), ElementsAre("make trainer"));
}

TEST_F(OfferTest, IgnoresAllWorkWhileTheRunIsHeld) {
  Start();
  Offer(/*survey=*/true);
  EXPECT_THAT(Survey(), IsEmpty());
  Reviewed(kUnapproved);
  EXPECT_THAT(Survey(), IsEmpty());
  EXPECT_THAT(Receive(Welcome()), IsEmpty());
  EXPECT_THAT(Task(1), IsEmpty());
  Reviewed();
  EXPECT_THAT(Survey(), ElementsAre("survey 1"));
}

TEST_F(OfferTest, RefusesWorkThatWasNotOffered) {
  Start();
  Offer();
  Reviewed();
  EXPECT_THAT(Survey(), ElementsAre("hang up"));
  Wake();
  Offer();
  Reviewed();
  config_.mutable_data()->add_columns("diagnosis");
  EXPECT_THAT(Receive(Welcome()), ElementsAre("hang up"));
}

TEST_F(OfferTest, DoesNotTrainInARunThatOnlyEvaluates) {
  config_.mutable_evaluation()->set_only(true);
  JoinOffered();
  EXPECT_THAT(Task(1), ElementsAre(HasSubstr("sets evaluation.only")));
}

TEST_F(OfferTest, RefusesACoordinatorThatMakesNoOffers) {
  Start();
  EXPECT_THAT(Survey(), ElementsAre("leave"));
  EXPECT_TRUE(sent_.leave().unfit());
  EXPECT_THAT(sent_.leave().reason(), HasSubstr("no offer"));
}

TEST_F(OfferTest, NeedsAnOfferOnEachConnection) {
  JoinOffered();
  Lose();
  Wake();
  EXPECT_THAT(Receive(Welcome()), ElementsAre("leave"));
}

TEST_F(OfferTest, HoldsTheSameRunAfterReconnecting) {
  Start();
  Offer();
  Reviewed(kUnapproved);
  Lose();
  EXPECT_THAT(Wake(), ElementsAre("dial a:1", "register"));
  EXPECT_EQ(sent_.run(), "run");
  EXPECT_EQ(sent_.notice().kind(), v1::SiteNotice::AWAITING_APPROVAL);
  Offer();
  EXPECT_THAT(Reviewed(kUnapproved), ElementsAre("leave"));
  EXPECT_THAT(Goodbye(/*run_over=*/true, /*retry=*/false),
              ElementsAre("cancel review", "hang up", "exit OK"));
}

TEST_F(OfferTest, LeavesARejectedRun) {
  Start();
  Offer();
  EXPECT_THAT(Reviewed(absl::FailedPreconditionError("rejected")),
              ElementsAre("leave"));
  EXPECT_TRUE(sent_.leave().unfit());
  EXPECT_THAT(Pass(absl::Seconds(5)), Contains("exit FAILED_PRECONDITION"));
}

TEST_F(OfferTest, WithdrawalDropsTheTask) {
  JoinOffered();
  Task(1);
  Transferred();
  EXPECT_THAT(Reviewed(kUnapproved), ElementsAre("drop", "leave"));
  EXPECT_THAT(Worked(), IsEmpty());
}

TEST_F(OfferTest, WithdrawalDropsTheSurvey) {
  Start();
  Offer(/*survey=*/true);
  Reviewed();
  Survey();
  Reviewed(kUnapproved);
  v1::Surveyed answer;
  answer.mutable_summary();
  EXPECT_THAT(Step(session_event::Surveyed{1, answer}), IsEmpty());
}

TEST_F(OfferTest, WithdrawalEndsARunningPeer) {
  config_.mutable_gossip();
  JoinOffered();
  Step(session_event::PeerListens{"me:1"});
  v1::ServerMessage peers;
  peers.mutable_membership()->add_member()->set_name("ann");
  ASSERT_THAT(Receive(peers), ElementsAre("start peer of 1"));
  EXPECT_THAT(Reviewed(kUnapproved), ElementsAre("leave"));
  EXPECT_FALSE(sent_.leave().temporary());
}

TEST_F(OfferTest, WaitsForItsHours) {
  Start();
  Offer();
  EXPECT_THAT(Reviewed("", 12), ElementsAre("leave"));
  EXPECT_EQ(sent_.notice().kind(), v1::SiteNotice::OUTSIDE_HOURS);
  EXPECT_EQ(sent_.notice().until(), absl::ToUnixSeconds(At(19)));
  EXPECT_THAT(sent_.leave().reason(), HasSubstr("Thu 1970-01-01 19:00 UTC"));
  EXPECT_THAT(Reviewed("", 18), IsEmpty());
  EXPECT_THAT(Reviewed("", 19), ElementsAre("register"));
}

TEST_F(OfferTest, AnswersASurveyAtAnyHour) {
  Start();
  Offer(/*survey=*/true);
  EXPECT_THAT(Reviewed("", 12), ElementsAre("register"));
}

TEST_F(OfferTest, FinishesItsRoundAfterHours) {
  JoinOffered();
  Task(1);
  Transferred();
  EXPECT_THAT(Reviewed("", 7), IsEmpty());
  EXPECT_THAT(Pass(absl::Minutes(1)), Not(Contains("leave")));
  EXPECT_THAT(Worked(), ElementsAre("ready 1"));
  EXPECT_THAT(Over(1), ElementsAre("drop"));
  EXPECT_THAT(Task(1, 2, v1::EVALUATE), ElementsAre("open 1", "download"));
  EXPECT_THAT(Task(2), ElementsAre("stop transfer", "drop", "leave"));
  EXPECT_TRUE(sent_.leave().temporary());
}

class OverlapTest : public OfferTest {
 protected:
  OverlapTest() {
    config_.mutable_wire()->set_overlap(true);
    config_.mutable_stop()->set_rounds(2);
    JoinOffered();
    Task(1);
    Transferred();
  }
  Words Counted(int64_t round) {
    v1::ServerMessage message;
    *message.mutable_task_over()->mutable_task() = Id(round);
    message.mutable_task_over()->set_counted(true);
    return Receive(message);
  }
  Words SecondTask(int64_t state_round) {
    v1::ServerMessage message;
    *message.mutable_task()->mutable_task() = Id(2);
    message.mutable_task()->set_kind(v1::TRAIN);
    message.mutable_task()->set_state_round(state_round);
    return Receive(message);
  }
};

TEST_F(OverlapTest, TrainsAheadExceptAfterTheLastRound) {
  EXPECT_THAT(Worked(), ElementsAre("ready 1", "train ahead"));
  EXPECT_THAT(Counted(1), ElementsAre("drop"));
  EXPECT_THAT(Task(1, 2, v1::EVALUATE), ElementsAre("open 1", "download"));
  Transferred();
  EXPECT_THAT(Worked(), ElementsAre("ready 1"));
  EXPECT_THAT(SecondTask(1), ElementsAre("drop", "open 2", "download"));
  Transferred();
  EXPECT_THAT(Worked(), ElementsAre("ready 2"));
}

TEST_F(OverlapTest, CancelsIfTheUpdateDoesNotCount) {
  Worked();
  EXPECT_THAT(Over(1), ElementsAre("cancel ahead", "drop"));
}

TEST_F(OverlapTest, CancelsIfTheNextTaskStartsElsewhere) {
  Worked();
  EXPECT_THAT(SecondTask(0), Contains("cancel ahead"));
}

TEST_F(OverlapTest, CancelsIfTheRunEnds) {
  Worked();
  EXPECT_THAT(Goodbye(true, false), Contains("cancel ahead"));
}

TEST_F(OverlapTest, DoesNotTrainAheadAfterHours) {
  Reviewed("", 7);
  EXPECT_THAT(Worked(), ElementsAre("ready 1"));
}

TEST_F(OverlapTest, CancelsIfTheSiteStepsOut) {
  Worked();
  Counted(1);
  Reviewed("", 7);
  EXPECT_THAT(SecondTask(1), ElementsAre("cancel ahead", "leave"));
}

TEST_F(OfferTest, StepsOutIfNoTaskFollows) {
  JoinOffered();
  Task(1);
  Reviewed("", 7);
  Over(1);
  EXPECT_THAT(Pass(absl::Seconds(2)), Not(Contains("leave")));
  EXPECT_THAT(Pass(absl::Seconds(2)), Contains("leave"));
  EXPECT_THAT(Reviewed("", 19), ElementsAre("register"));
  EXPECT_THAT(Receive(Welcome()), IsEmpty());  // It has kept its trainer.
  EXPECT_THAT(Task(2), ElementsAre("open 2", "download"));
}

TEST_F(SessionMachineTest, SendsANoticeAtOnceAndAfterReconnecting) {
  constexpr auto kKind = v1::SiteNotice::TRANSFER_REFUSED;
  Join();
  EXPECT_THAT(Step(session_event::NoticeChanged{kKind, "413"}),
              ElementsAre("heartbeat"));
  EXPECT_EQ(sent_.notice().text(), "413");
  Wake();
  EXPECT_FALSE(sent_.has_notice());
  Reconnect();
  EXPECT_EQ(sent_.notice().text(), "413");
  // Changes wait for the rate limit.
  EXPECT_THAT(Step(session_event::NoticeChanged{kKind, ""}), IsEmpty());
  Wake();
  EXPECT_TRUE(sent_.has_notice());
  EXPECT_EQ(sent_.notice().kind(), v1::SiteNotice::KIND_UNSPECIFIED);
}

}  // namespace
}  // namespace parley

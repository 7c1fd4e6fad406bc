// The session machine as a device, and with a coordinator that sends pulses.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "common/wire/check_in.h"
#include "tests/unit/session/session_machine_fixture.h"

namespace parley::device_test {
namespace {

using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::Not;

class DeviceTest : public SessionMachineTest {
 protected:
  DeviceTest() { options_.hello.add_features(kCheckInFeature); }

  Words Dismiss(int64_t seconds = 100) {
    v1::ServerMessage message;
    message.mutable_goodbye()->set_retry(true);
    message.mutable_goodbye()->set_return_after_ms(1000 * seconds);
    message.mutable_goodbye()->set_check_in_ms(3'600'000);
    return Receive(message);
  }
  void Select() {
    v1::ServerMessage message = Registered();
    auto& config = *message.mutable_registered()->mutable_config();
    config.mutable_cohort()->set_check_in_seconds(3600);
    Receive(message);
    TrainerMade();
  }
  Words Pulse() {
    v1::ServerMessage message;
    message.mutable_pulse();
    return Receive(message);
  }
  absl::Duration Absence() { return machine().wake_at() - now_; }
};

TEST_F(DeviceTest, ReturnsWhenItIsTold) {
  Start();
  EXPECT_FALSE(sent_.register_().returning());
  EXPECT_THAT(Dismiss(), ElementsAre("hang up", "away"));
  EXPECT_EQ(Absence(), absl::Seconds(100));
  EXPECT_THAT(Wake(), ElementsAre("dial a:1", "register"));
  EXPECT_TRUE(sent_.register_().returning());
  Dismiss(/*seconds=*/1'000'000'000);
  EXPECT_EQ(Absence(), absl::Hours(1));
  Stop();
  EXPECT_TRUE(exit_->ok());
}

TEST_F(DeviceTest, AnOutageDoesNotRaiseItsRate) {
  options_.servers = {"a:1", "b:1"};
  Start();
  Dismiss();
  for (int outage = 0; outage < 12; ++outage) {
    const absl::Duration before = Absence();
    Wake();
    EXPECT_THAT(Lose(), ElementsAre("hang up"));  // It tries the other address.
    Wake();
    EXPECT_THAT(Lose(), ElementsAre("hang up", "away"));
    EXPECT_GE(Absence(), std::min(before, absl::Minutes(30)));
    EXPECT_LE(Absence(), absl::Hours(1));
  }
}

TEST_F(DeviceTest, GivesUpAfterMaxOffline) {
  options_.max_offline = absl::Hours(2);
  Start();
  Dismiss();
  const absl::Time left = now_;
  while (!exit_ && now_ < left + absl::Hours(9)) {
    Wake();
    Lose();
  }
  EXPECT_TRUE(absl::IsUnavailable(exit_.value_or(absl::OkStatus())));
  EXPECT_GT(now_, left + absl::Hours(2));
}

TEST_F(DeviceTest, ReconnectsAtOnceDuringItsRound) {
  Start();
  Select();
  Task(1);
  EXPECT_THAT(Lose(), Not(Contains("away")));
  EXPECT_LT(Absence(), absl::Seconds(1));
}

TEST_F(DeviceTest, DoesNotWaitInAQueue) {
  options_.pace = {absl::Hours(1), absl::Minutes(1)};
  Start();
  v1::ServerMessage notice;
  notice.mutable_notice()->set_text("waiting for a run");
  EXPECT_THAT(Step(session_event::Received{connection_, notice}),
              ElementsAre("hang up", "away"));
}

TEST_F(DeviceTest, OnceEndsWithTheRound) {
  options_.hello.set_once(true);
  Start();
  Select();
  EXPECT_THAT(Dismiss(), Contains("away"));
  EXPECT_TRUE(exit_->ok());
}

TEST_F(DeviceTest, OnceFailsWithoutACoordinator) {
  options_.hello.set_once(true);
  Start();
  Lose();
  EXPECT_TRUE(absl::IsUnavailable(*exit_));
}

TEST_F(DeviceTest, OnceRefusesARunThatKeepsItConnected) {
  options_.hello.set_once(true);
  Start();
  Receive(Registered());
  EXPECT_TRUE(sent_.leave().unfit());
}

TEST_F(DeviceTest, ASiteIsNeverSentAway) {
  options_.hello.add_datasets()->set_name("patients");
  Start();
  EXPECT_THAT(Dismiss(), ElementsAre("hang up"));
}

TEST_F(DeviceTest, TurnsToTheStandbyIfPulsesStop) {
  options_.servers = {"a:1", "b:1"};
  Join();
  EXPECT_THAT(Pass(absl::Minutes(1)), Not(Contains("hang up")));
  for (int beat = 0; beat < 10; ++beat) {
    EXPECT_THAT(Pulse(), IsEmpty());
    EXPECT_THAT(Pass(absl::Seconds(2)), Not(Contains("hang up")));
  }
  EXPECT_THAT(Pass(absl::Seconds(3)), Contains("dial b:1"));
}

}  // namespace
}  // namespace parley::device_test

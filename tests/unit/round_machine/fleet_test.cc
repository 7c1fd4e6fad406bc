// The parts of check-in, and the round machine with devices.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <string>
#include <vector>

#include "common/wire/check_in.h"
#include "common/wire/checksum.h"
#include "server/round/fleet/device_table.h"
#include "server/round/fleet/return_schedule.h"
#include "server/round/fleet/waiting_room.h"
#include "tests/unit/round_machine/round_world.h"

namespace parley::fleet_test {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::Ge;
using ::testing::HasSubstr;
using ::testing::Le;
using ::testing::UnorderedElementsAre;

TEST(DeviceTable, SavesOnlyTheDevicesThatWereSelected) {
  v1::Checkpoint head;
  DeviceTable table(head);
  EXPECT_EQ(table.CheckIn("a", absl::Seconds(5)), absl::Seconds(5));
  EXPECT_EQ(table.CheckIn("a", absl::Seconds(7)), absl::Seconds(2));
  table.CheckIn("b", absl::Seconds(8));
  table.RaiseRounds("b", 2);
  table.RaiseRounds("b", 1);
  EXPECT_TRUE(table.SetStateRound("b", 9));
  EXPECT_FALSE(table.SetStateRound("site", 9));

  table.Save(head);
  *head.mutable_devices() += "torn";
  DeviceTable restored(head);
  EXPECT_TRUE(restored.has_gaps());  // As in a folder of Parley 0.4.
  EXPECT_EQ(restored.size(), 1);
  EXPECT_EQ(restored.StateRoundOf("b"), 9);
  EXPECT_EQ(restored.most_rounds(), 2);
  restored.Limit(2);
  EXPECT_TRUE(restored.IsExhausted("b"));
  EXPECT_FALSE(restored.IsExhausted("a"));
  EXPECT_EQ(restored.CountSpent(), 1);
}

TEST(DeviceTable, ARestartKeepsAbsentDevicesAndChargesNoRoundTwice) {
  v1::Checkpoint head;
  DeviceTable table(head);
  table.Select("a");
  table.Save(head);
  DeviceTable restored(head, {Checksum("a"), Checksum("absent")});
  restored.Select("a");
  restored.Limit(1);
  EXPECT_EQ(restored.RoundsOf("a"), 1);
  EXPECT_EQ(restored.size(), 2);
  EXPECT_FALSE(restored.has_gaps());
  EXPECT_EQ(restored.CountSpent(), 0);
  restored.OnRoundCommitted();
  EXPECT_EQ(restored.CountSpent(), 1);
}

TEST(DeviceTable, ARefundRestoresTheBudgetButNotThePriority) {
  DeviceTable table(v1::Checkpoint{});
  table.Limit(1);
  for (const bool refund : {true, false}) {
    table.Select("a");
    table.MarkUnfit("a", refund, absl::Seconds(1));
    EXPECT_EQ(table.unfit(), refund);
    EXPECT_EQ(table.CountSpent(), !refund);
  }
  EXPECT_EQ(table.SelectionsOf("a"), 2);
}

TEST(ReturnSchedule, SpreadsABurstAndStillFillsEachRound) {
  // Rounds of 100 devices take 100 s, so 4 devices per second are booked.
  ReturnSchedule schedule(absl::Hours(1), 100, Rng(1, "test"));
  absl::Time now = absl::UnixEpoch();
  for (int round = 0; round < 20; ++round) {
    schedule.OnRoundBegun(now);
    schedule.OnRoundEnded(now += absl::Seconds(100), 100);
  }
  std::map<int64_t, int> by_minute;
  for (int device = 0; device < 100'000; ++device) {
    ++by_minute[absl::ToInt64Minutes(schedule.Book(now))];
  }
  EXPECT_EQ(by_minute.rbegin()->first, 59);
  for (const auto& [minute, devices] : by_minute) {
    EXPECT_THAT(devices, AllOf(Ge(200), Le(minute < 30 ? 350 : 3500)))
        << minute;
  }
}

TEST(ReturnSchedule, ALongRoundSlowsTheReturns) {
  ReturnSchedule schedule(absl::Hours(1), 2, Rng(1, "test"));
  schedule.OnRoundBegun(absl::UnixEpoch());
  EXPECT_GT(schedule.Book(absl::UnixEpoch() + absl::Seconds(800)),
            absl::Seconds(75));
}

v1::Register Named(const std::string& name) {
  v1::Register hello;
  hello.set_name(name);
  return hello;
}

TEST(WaitingRoom, PrefersDevicesThatWereSelectedLessOften) {
  WaitingRoom room(2, Rng(1, "test"));
  EXPECT_EQ(room.Enter(1, Named("a"), 3, absl::Hours(9)), std::nullopt);
  EXPECT_EQ(room.Enter(2, Named("b"), 1, absl::Seconds(1)), std::nullopt);
  EXPECT_EQ(room.Enter(3, Named("c"), 4, absl::Hours(9)), 3);
  EXPECT_EQ(room.Enter(4, Named("d"), 2, absl::Seconds(1)), 1);
  EXPECT_EQ(room.Enter(5, Named("b"), 1, absl::Seconds(1)), 2);
  EXPECT_EQ(room.TakeFirst().session, 5);
  EXPECT_EQ(room.TakeFirst().session, 4);
  EXPECT_FALSE(room.Remove(4));
}

TEST(WaitingRoom, SelectsInProportionToTheAbsence) {
  int seldom = 0;
  for (int seed = 0; seed < 2000; ++seed) {
    WaitingRoom room(1, Rng(seed, "test"));
    room.Enter(1, Named("often"), 0, absl::Hours(1));
    room.Enter(2, Named("seldom"), 0, absl::Hours(9));
    seldom += room.TakeFirst().session == 2;
  }
  EXPECT_NEAR(seldom, 1800, 50);
}

v1::RunConfig FleetRun(int cohort = 2) {
  v1::RunConfig config = SmallRun(cohort, /*rounds=*/5);
  config.mutable_cohort()->set_max(cohort);
  config.mutable_cohort()->set_check_in_seconds(600);
  return config;
}

void CheckIn(RoundWorld& world, const std::vector<std::string>& names) {
  for (const std::string& name : names) {
    v1::Register hello = world.Hello(name);
    hello.add_features(kCheckInFeature);
    world.client(name).goodbye.reset();
    world.Join(name, hello);
  }
}

TEST(Fleet, ADeviceIsRegisteredOnlyForItsRound) {
  RoundWorld world(FleetRun());
  CheckIn(world, {"a"});
  world.Advance(absl::Seconds(35));
  EXPECT_FALSE(world.client("a").welcome);
  EXPECT_EQ(world.client("a").notices.size(), 4);
  EXPECT_THAT(world.status->detail(), HasSubstr("1 of 2 checked in"));

  CheckIn(world, {"b", "c", "d", "e"});
  int away = 0;
  for (const char* name : {"c", "d", "e"}) away += !world.client(name).session;
  EXPECT_EQ(away, 1);
  world.Answer("a");
  world.Answer("b");
  EXPECT_THAT(world.folded[0], UnorderedElementsAre("a", "b"));
  const FakeClient& a = world.client("a");
  EXPECT_TRUE(a.overs.back().counted());
  EXPECT_EQ(a.session, 0);
  EXPECT_THAT(a.goodbye->return_after_ms(), AllOf(Ge(1), Le(600'000)));
  EXPECT_EQ(world.status->round(), 2);
  EXPECT_EQ(world.status->clients(), 2);
  EXPECT_EQ(world.status->fleet().known(), 5);
  EXPECT_FALSE(world.Said("joined"));
}

TEST(Fleet, AWaitingDeviceReplacesOneThatIsLost) {
  RoundWorld world(FleetRun());
  CheckIn(world, {"a", "b", "c"});
  world.Answer("a");
  world.Break("b");
  world.Advance(absl::Seconds(22), {"a"});
  world.Answer("c");
  EXPECT_THAT(world.folded[0], UnorderedElementsAre("a", "c"));
  EXPECT_EQ(world.status->lost(), 0);
}

TEST(Fleet, ASelectedDeviceResumesItsTask) {
  RoundWorld world(FleetRun());
  CheckIn(world, {"a", "b", "c", "d"});
  world.Break("a");
  CheckIn(world, {"a"});
  EXPECT_EQ(world.client("a").tasks, 2);
}

TEST(Fleet, ADeviceThatStopsWaitingIsNotSelected) {
  RoundWorld world(FleetRun());
  CheckIn(world, {"a"});
  world.Break("a");
  CheckIn(world, {"b"});
  v1::ClientMessage leave;
  leave.mutable_leave();
  world.Say("b", leave);
  EXPECT_EQ(world.client("b").session, 0);
  CheckIn(world, {"c"});
  EXPECT_FALSE(world.client("c").welcome);
}

// Checks in as a new process, and leaves if it is selected.
void CheckInWithoutRows(RoundWorld& world, const std::string& name) {
  world.client(name) = {.incarnation = world.client(name).incarnation + 1};
  CheckIn(world, {name});
  if (!world.client(name).welcome) return;
  v1::ClientMessage message;
  message.mutable_leave()->set_unfit(true);
  message.mutable_leave()->set_reason("no rows");
  world.Say(name, message);
}

TEST(Fleet, ADeviceWithoutRowsDoesNotProlongARoundByReturning) {
  v1::RunConfig config = FleetRun();
  config.mutable_cohort()->clear_too_few();
  RoundWorld world(config);
  CheckIn(world, {"a"});
  CheckInWithoutRows(world, "empty");
  world.Answer("a");
  for (int i = 0; i < 3; ++i) {
    CheckInWithoutRows(world, "empty");
    world.Advance(absl::Seconds(25), {"a"});
  }
  EXPECT_EQ(world.reports.size(), 1);
}

TEST(Fleet, ADeviceWithoutRowsDoesNotEndARunWhoseOtherDevicesAreAway) {
  v1::RunConfig config = FleetRun(1);
  config.mutable_limits()->set_unfit_seconds(60);
  RoundWorld world(config);
  CheckIn(world, {"a"});
  world.Answer("a");
  CheckInWithoutRows(world, "empty");
  world.Advance(absl::Hours(3));
  ASSERT_FALSE(world.end);
  CheckIn(world, {"a"});
  world.Answer("a");
  EXPECT_EQ(world.reports.size(), 2);
}

TEST(Fleet, ARunWithOnlyDevicesWithoutRowsFailsWithTheirReason) {
  v1::RunConfig config = FleetRun(1);
  config.mutable_limits()->set_unfit_seconds(60);
  RoundWorld world(config);
  for (int i = 0; i < 5; ++i) {
    ASSERT_FALSE(world.end);  // Others have twice check_in_seconds to come.
    CheckInWithoutRows(world, "empty");
    world.Advance(absl::Seconds(300));
  }
  ASSERT_TRUE(world.end);
  EXPECT_THAT(world.end->reason, HasSubstr("no rows"));
}

TEST(Fleet, AWaitingDeviceReplacesOneThatKeepsFailing) {
  v1::RunConfig config = FleetRun(1);
  config.clear_data();
  RoundWorld world(config);
  CheckIn(world, {"failing", "a"});
  for (int attempt = 0; attempt < 8; ++attempt) {
    world.Advance(absl::Seconds(31), {"failing"});
    world.Fail("failing", "no rows");
  }
  ASSERT_FALSE(world.end);
  world.Answer("a");
  EXPECT_THAT(world.folded[0], ElementsAre("a"));
}

TEST(Fleet, ReportsANameThatReturnsBeforeItIsDue) {
  v1::RunConfig config = FleetRun(1);
  config.mutable_cohort()->set_check_in_seconds(10);
  for (const bool punctual : {true, false}) {
    RoundWorld world(config);
    CheckIn(world, {"a"});
    world.Answer("a");
    if (punctual) {
      world.Advance(
          absl::Milliseconds(world.client("a").goodbye->return_after_ms()));
    }
    v1::Register hello = world.Hello("a");
    hello.add_features(kCheckInFeature);
    hello.set_returning(true);
    world.Join("a", hello);
    EXPECT_EQ(world.Said("same name, 'a'"), !punctual);
  }
}

TEST(Fleet, AClientThatCannotCheckInStaysConnected) {
  RoundWorld world(FleetRun());
  world.Join("old");
  for (const char* device : {"a", "b"}) {
    CheckIn(world, {device});
    world.Answer("old");
    world.Answer(device);
    EXPECT_TRUE(world.client(device).goodbye);
  }
  EXPECT_EQ(world.folded.size(), 2);
  EXPECT_NE(world.client("old").session, 0);
  EXPECT_FALSE(world.client("old").goodbye);
}

TEST(Fleet, AResumedRoundWaitsForItsOwnDevices) {
  v1::RoundOpened opened;
  opened.set_round(1);
  for (const char* name : {"a", "b"}) {
    v1::CohortMember& member = *opened.add_cohort();
    member.set_client(name);
    member.set_device(true);
  }
  RoundWorld world(FleetRun(), {}, 0, {}, {}, {}, {{1, opened}});
  CheckIn(world, {"c", "d", "b", "a"});
  world.Answer("a");
  world.Answer("b");
  EXPECT_THAT(world.folded[0], ElementsAre("a", "b"));
  EXPECT_EQ(world.client("c").task->task().round(), 2);
}

TEST(Fleet, OtherRunsKeepDevicesConnectedAndRefuseOnce) {
  RoundWorld world(SmallRun(1));
  CheckIn(world, {"a"});
  world.Answer("a");
  EXPECT_EQ(world.client("a").tasks, 2);
  v1::Register hello = world.Hello("b");
  hello.set_once(true);
  world.Join("b", hello);
  EXPECT_THAT(world.client("b").goodbye->reason(), HasSubstr("--once"));
}

}  // namespace
}  // namespace parley::fleet_test

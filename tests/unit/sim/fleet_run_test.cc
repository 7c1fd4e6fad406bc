// Whole simulated runs whose devices check in and leave.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <map>

#include "server/store/recorded_run.h"
#include "tests/unit/sim/runs.h"
#include "tools/sim/client_name.h"

namespace parley::fleet_run_test {
namespace {

using ::testing::HasSubstr;

absl::StatusOr<v1::RunConfig> LoadFleet(const std::string& settings,
                                        std::vector<std::string> sets = {}) {
  return LoadRunText(
      "model { softmax {} } start { zeros {} } data { train { mixture { rows: "
      "1200 features: 40 classes: 3 } } test { mixture { rows: 300 features: "
      "40 classes: 3 } } partition { parts: 60 } } "
      "local { gd { steps: 2 } step_size { initial: 0.2 } } "
      "cohort { check_in_seconds: 600 max: 6 } stop { rounds: 12 } " +
          settings,
      "run.textproto", sets);
}

class FleetRunTest : public ::testing::Test {
 protected:
  FleetRunTest() {
    options_.devices = {0.5, 0.1, absl::Seconds(20)};
    options_.say = [](LogLevel, const std::string&) {};
    options_.on_round = [this](const RoundReport& report) {
      reports_.push_back(report);
      for (const std::string& name : report.asked) ++asked_[name];
    };
  }
  ~FleetRunTest() override { std::filesystem::remove_all(folder_); }

  SimulatorResult Run(const std::string& settings,
                      std::vector<std::string> sets = {}) {
    const auto config = LoadFleet(settings, std::move(sets));
    EXPECT_OK(config);
    options_.config = config.value_or(v1::RunConfig());
    auto result = Simulate(options_);
    EXPECT_OK(result);
    if (!result.ok()) return {};
    EXPECT_EQ(result->status.state(), v1::FINISHED) << result->status.detail();
    return *std::move(result);
  }
  int MostAsked() const {
    return std::ranges::max_element(asked_, {},
                                    [](auto& one) { return one.second; })
        ->second;
  }

  const std::string folder_ =
      absl::StrCat(::testing::TempDir(), "/fleet-", getpid());
  SimulatorOptions options_;
  std::vector<RoundReport> reports_;
  std::map<std::string, int> asked_;
};

TEST_F(FleetRunTest, EachFeatureLearnsAndReplaysBitForBit) {
  options_.folder = folder_;
  for (const char* settings :
       {"", "privacy { secure_sum {} }", "aggregation { fed_buff { size: 3 } }",
        "aggregation { median {} }", "wire { compress { ratio: 4 } }"}) {
    SCOPED_TRACE(settings);
    std::filesystem::remove_all(folder_);
    const SimulatorResult result = Run(settings, {"data.held_out=0.2"});
    EXPECT_GT(result.status.accuracy(), 0.8);
    EXPECT_EQ(result.status.round(), 12);

    const auto recorded = ReadRecordedRun(folder_);
    ASSERT_OK(recorded);
    SimulatorOptions replay;
    replay.config = options_.config;
    replay.script = ReplayScript(*recorded);
    replay.say = options_.say;
    const auto again = Simulate(replay);
    ASSERT_OK(again);
    EXPECT_EQ(again->model.Hash(), result.model.Hash());
  }
}

TEST_F(FleetRunTest, TheResultDoesNotDependOnTheThreads) {
  const uint64_t alone = Run("").model.Hash();
  options_.threads = 3;
  EXPECT_EQ(Run("").model.Hash(), alone);
}

TEST_F(FleetRunTest, AnAsynchronousDeviceTrainsOncePerCheckIn) {
  options_.devices.availability = 1;
  Run("aggregation { fed_buff { size: 3 } }", {"cohort.check_in_seconds=1"});
  EXPECT_EQ(MostAsked(), 1);
  EXPECT_GE(asked_.size(), 36);
}

TEST_F(FleetRunTest, SelectionFavoursDevicesThatAreSeldomAvailable) {
  options_.devices = {0.3, 0, absl::Minutes(10)};
  Run("limits { lease_seconds: 600 } evaluation { every: 0 }",
      {"data.partition.parts=300", "cohort.max=3", "stop.rounds=200",
       "cohort.check_in_seconds=3600"});
  // Their mean shares of the day are 0.11 and 0.49, a ratio of 0.22. Equality
  // is impossible, because only the latter are available in the afternoon.
  std::map<bool, std::pair<double, int>> by_kind;
  for (int device = 0; device < 300; ++device) {
    const double share = DailyWindow(1, device, 0.3).share();
    if (share > 0.2 && share < 0.4) continue;
    by_kind[share < 0.3].first += asked_[ClientNameOf(device, 300)];
    ++by_kind[share < 0.3].second;
  }
  const auto mean = [&](bool seldom) {
    return by_kind[seldom].first / by_kind[seldom].second;
  };
  EXPECT_GT(mean(true), 0.5 * mean(false));
}

TEST_F(FleetRunTest, NoDeviceExceedsItsRoundsEvenAfterAResume) {
  constexpr char kPrivate[] =
      "privacy { secure_sum {} dp { unit: CLIENT epsilon: 5 "
      "rounds_per_client: 2 } }";
  options_.devices.availability = 1;
  options_.folder = folder_;
  Run(kPrivate, {"stop.rounds=50", "stop.wall_seconds=450"});
  const size_t before = reports_.size();
  EXPECT_GT(before, 5);
  options_.resume = true;
  const SimulatorResult result = Run(kPrivate, {"stop.rounds=50"});
  EXPECT_GT(reports_.size(), before);
  EXPECT_THAT(result.status.detail(), HasSubstr("privacy budget"));
  EXPECT_EQ(MostAsked(), 2);
  EXPECT_LT(*reports_.front().epsilon, 4);
  EXPECT_NEAR(*reports_.back().epsilon, 5, 0.05);
}

TEST_F(FleetRunTest, APrivateRunEndsIfTheLastDevicesNeverMeet) {
  options_.devices = {0.1, 0, absl::Seconds(20)};
  const SimulatorResult result =
      Run("privacy { secure_sum {} dp { unit: CLIENT epsilon: 5 "
          "rounds_per_client: 1 } }",
          {"stop.rounds=50", "cohort.max=4"});
  EXPECT_THAT(result.status.detail(), HasSubstr("privacy budget"));
  EXPECT_LE(asked_.size(), 60 - 4);
}

TEST_F(FleetRunTest, OtherDevicesReplaceASecureSumThatCannotBeOpened) {
  options_.devices = {};
  options_.folder = folder_;
  Run("privacy { secure_sum {} }", {"stop.rounds=2"});
  // Round 2 is stored but not saved, and its devices have forgotten their keys.
  std::filesystem::remove(folder_ + "/checkpoint-00000002");
  options_.resume = true;
  options_.devices.availability = 0.2;  // They do not all return.
  Run("privacy { secure_sum {} }", {"stop.rounds=3"});
  ASSERT_EQ(reports_.size(), 4);
  EXPECT_EQ(reports_[2].round, 2);
  for (const std::string& name : reports_[2].counted) {
    EXPECT_EQ(std::ranges::count(reports_[1].counted, name), 0);
  }
}

TEST_F(FleetRunTest, SumsOfOneModelHaveAllDevicesInCommonOrNone) {
  options_.devices = {};
  options_.folder = folder_;
  const std::vector<std::string> sets = {"data.partition.parts=20",
                                         "stop.rounds=2"};
  Run("privacy { secure_sum {} }", sets);
  // Each restart loses round 2, and there are devices for only three sums.
  options_.resume = true;
  for (const double availability : {0.5, 0.9, 0.4, 1.0, 0.6, 0.8}) {
    options_.devices.availability = availability;  // It changes their order.
    std::filesystem::remove(folder_ + "/checkpoint-00000002");
    Run("privacy { secure_sum {} }", sets);
  }
  ASSERT_EQ(reports_.size(), 8);
  std::map<std::string, std::vector<std::string>> sum_of;
  for (size_t i = 1; i < reports_.size(); ++i) {
    std::vector<std::string>& sum = reports_[i].counted;
    std::ranges::sort(sum);
    for (const std::string& name : sum) {
      EXPECT_EQ(sum_of.try_emplace(name, sum).first->second, sum);
    }
  }
}

TEST_F(FleetRunTest, AResumedRunKnowsTheDevicesThatWereNeverSelected) {
  constexpr char kPrivate[] =
      "privacy { dp { unit: CLIENT epsilon: 5 rounds_per_client: 1 } }";
  options_.devices = {1, 0, absl::Seconds(20)};
  options_.folder = folder_;
  Run(kPrivate,
      {"cohort.check_in_seconds=10", "cohort.max=1", "stop.wall_seconds=50"});
  options_.resume = true;
  options_.devices.availability = 0.01;
  EXPECT_EQ(Run(kPrivate, {"cohort.check_in_seconds=10", "cohort.max=1"})
                .status.round(),
            12);
}

TEST_F(FleetRunTest, AFleetThatNeverGathersEndsTheSimulation) {
  options_.config =
      *LoadFleet("", {"cohort.max=60", "cohort.check_in_seconds=86400"});
  options_.devices.availability = 0.001;
  EXPECT_THAT(Simulate(options_).status().message(),
              HasSubstr("no device was selected"));
}

TEST(FleetRules, RefusesWhatNeedsKnownClients) {
  for (const auto& [set, reason] : std::map<std::string, std::string>{
           {"cohort.max=0", "devices in a round"},
           {"cohort.fraction=0.5", "size of a fleet"},
           {"aggregation.scaffold={}", "may never return"},
           {"wire.overlap=true", "train ahead"},
           {"describe={}", "same sites"}}) {
    EXPECT_THAT(LoadFleet("", {set}).status().message(), HasSubstr(reason));
  }
  EXPECT_THAT(LoadFleet("privacy { secure_sum {} } checkpoints { every: 2 }")
                  .status()
                  .message(),
              HasSubstr("must be 1"));
  EXPECT_THAT(LoadRunText("model { softmax {} } local { gd {} step_size { "
                          "initial: 1 } } stop { rounds: 1 } cohort { "
                          "check_in_seconds: 1 max: 3 }",
                          "run.textproto")
                  .status()
                  .message(),
              HasSubstr("survey"));
}

TEST(DailyWindow, MoreDevicesAreAvailableAtNight) {
  int night = 0, afternoon = 0;
  double share = 0;
  for (int device = 0; device < 10'000; ++device) {
    const DailyWindow window(1, device, 0.3);
    const auto at = [&window](int hour) {
      const absl::Time time = absl::UnixEpoch() + absl::Hours(hour);
      return window.NextAvailable(time) == time;
    };
    night += at(27);
    afternoon += at(15);
    share += window.share() / 10'000;
  }
  EXPECT_NEAR(share, 0.3, 0.01);
  EXPECT_GT(night, 4 * afternoon);
  EXPECT_GT(afternoon, 0);
}

}  // namespace
}  // namespace parley::fleet_run_test

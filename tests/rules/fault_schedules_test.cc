// Seeded schedules of faults, after which every process is back with its files.
// Every run must then end, with the model of an undisturbed one.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <iostream>
#include <memory>
#include <ostream>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/random.h"
#include "tests/rules/federation.h"
#include "tests/support/status_matchers.h"

namespace parley::rules::fault_schedules_test {
namespace {

const std::vector<std::string> kSites = {"east", "north", "south", "west"};
constexpr int kRounds = 24;

struct Kind {
  const char* name;
  const char* settings;
  bool is_repeatable = true;
};
void PrintTo(const Kind& kind, std::ostream* out) { *out << kind.name; }

const Kind kKinds[] = {
    {"federated", "checkpoints { every: 4 }"},
    {"secure_sum", "privacy { secure_sum {} }"},
    {"default_gossip", "gossip {}"},
    {"directed", "gossip { d_sgd {} }"},
    {"ring",
     "gossip { topology { ring {} } evaluate_average: true } checkpoints { "
     "every: 4 }"},
    {"tracking", "gossip { topology { ring {} } gradient_tracking {} }"},
    {"ad_psgd", "gossip { topology { ring {} } ad_psgd {} }", false},
};

enum Fault { kKill, kPowerLoss, kSuspend, kCutLinks, kRelayOutage, kFullDisk };
constexpr const char* kFaultNames[] = {
    "kill", "power loss", "suspend", "cut links", "relay outage", "full disk"};

struct Incident {
  int64_t round = 0;
  absl::Duration delay;
  Fault fault = kKill;
  absl::Duration duration;
  std::vector<std::string> sites;
  bool hits_coordinator = false;
};

// Beginnings and ends have the most states, so they get half of the incidents.
std::vector<Incident> DrawSchedule(int seed) {
  Rng rng(seed, "schedule", 0, "faults");
  std::vector<Incident> schedule(1 + rng.Below(3));
  for (Incident& incident : schedule) {
    const auto any = static_cast<int64_t>(rng.Below(kRounds));
    const int64_t rounds[] = {1, kRounds - 1, any, any};
    constexpr int kSeconds[] = {1, 3, 8, 25, 80};
    incident.round = rounds[rng.Below(4)];
    incident.delay = absl::Milliseconds(rng.Below(300));
    incident.fault = static_cast<Fault>(rng.Below(std::size(kFaultNames)));
    incident.duration = absl::Seconds(kSeconds[rng.Below(5)]);
    // Unlike a real relay, these links do not stop the peers' clocks, so peers
    // would give up their final average after a minute.
    if (incident.fault == kRelayOutage)
      incident.duration = std::min(incident.duration, absl::Seconds(25));
    for (const std::string& site : kSites) {
      if (rng.Below(3) == 0) incident.sites.push_back(site);
    }
    incident.hits_coordinator = incident.sites.empty() || rng.Below(3) == 0;
  }
  std::ranges::stable_sort(schedule, {}, &Incident::round);
  return schedule;
}

std::unique_ptr<Federation> Launch(const Kind& kind) {
  auto run =
      std::make_unique<Federation>(absl::StrCat(R"(
          model { logistic {} } cohort { min: 4 }
          local { sgd { batch_size: 8 steps: 2 } step_size { initial: 0.2 } }
          data { prepare { auto {} } columns: ["age", "ward"] held_out: 0.2 }
          stop { rounds: )",
                                                kRounds, " } ", kind.settings),
                                   std::vector<std::string>());
  run->set_peer_latency(absl::Milliseconds(100));
  EXPECT_OK(run->StartCoordinator());
  for (const std::string& site : kSites) run->StartSite(site);
  return run;
}

void CrashAndRestart(Federation& run, const Incident& incident) {
  const auto how = incident.fault == kKill ? Crash::kKill : Crash::kPowerLoss;
  for (const std::string& site : incident.sites) run.CrashSite(site, how);
  if (incident.hits_coordinator) run.CrashCoordinator();
  run.RunFor(incident.duration);
  if (incident.hits_coordinator) EXPECT_OK(run.StartCoordinator());
  for (const std::string& site : incident.sites) run.StartSite(site);
}

void Play(Federation& run, const Incident& incident) {
  switch (incident.fault) {
    case kKill:
    case kPowerLoss:
      return CrashAndRestart(run, incident);
    case kSuspend:
      for (const std::string& site : incident.sites)
        run.SuspendSite(site, incident.duration);
      if (incident.hits_coordinator) run.SuspendCoordinator(incident.duration);
      return run.RunFor(incident.duration);
    case kRelayOutage:
      // Relayed links are down for as long as the coordinator is.
      run.SuspendCoordinator(incident.duration);
      [[fallthrough]];
    case kCutLinks:
      for (const std::string& site : incident.sites) run.CutLinks(site, true);
      run.RunFor(incident.duration);
      for (const std::string& site : incident.sites) run.CutLinks(site, false);
      return;
    case kFullDisk:
      run.disk().SetRoom(0,
                         incident.hits_coordinator
                             ? run.run_folder()
                             : run.site(incident.sites[0]).state_folder + "/");
      run.RunFor(incident.duration);
      run.disk().MakeRoom();
      // A gossip client of a single run exits if it cannot write its record.
      run.RunFor(absl::Seconds(5));
      for (const std::string& site : kSites) {
        if (!run.site(site).exit.value_or(absl::OkStatus()).ok())
          run.StartSite(site);
      }
      return;
  }
}

// Returns the run's model.
std::string Finish(Federation& run) {
  const v1::RunStatus status = run.RunToEnd();
  EXPECT_EQ(status.state(), v1::FINISHED) << status.detail();
  EXPECT_EQ(status.round(), kRounds);
  return ParameterBits(run.run_folder() + "/model.safetensors");
}

class FaultSchedules : public ::testing::TestWithParam<Kind> {};

// PARLEY_SCHEDULES=N tries more seeds, and PARLEY_SEED=N one, with its logs.
TEST_P(FaultSchedules, EndWithTheUndisturbedModel) {
  const std::string expected = Finish(*Launch(GetParam()));
  ASSERT_NE(expected, "");
  const char* const count = std::getenv("PARLEY_SCHEDULES");
  const char* const only = std::getenv("PARLEY_SEED");
  const int first = only ? std::stoi(only) : 1;
  const int last = only ? first : (count ? std::stoi(count) : 12);
  for (int seed = first; seed <= last; ++seed) {
    const auto run = Launch(GetParam());
    std::string story = absl::StrCat("seed ", seed);
    for (const Incident& incident : DrawSchedule(seed)) {
      if (!RunToRound(*run, incident.round)) break;
      run->RunFor(incident.delay);
      if (run->has_ended()) break;
      absl::StrAppend(&story, "; round ", incident.round, ": ",
                      kFaultNames[incident.fault], " of ",
                      absl::StrJoin(incident.sites, ", "),
                      incident.hits_coordinator ? " and the coordinator" : "",
                      " for ", absl::FormatDuration(incident.duration));
      Play(*run, incident);
    }
    SCOPED_TRACE(story);
    const std::string model = Finish(*run);
    EXPECT_TRUE(GetParam().is_repeatable ? model == expected : !model.empty())
        << run->status().detail();
    for (const std::string& site : kSites) {
      if (only) std::cout << site << ":\n" << run->site(site).log;
    }
  }
}

INSTANTIATE_TEST_SUITE_P(All, FaultSchedules, ::testing::ValuesIn(kKinds),
                         ::testing::PrintToStringParamName());

}  // namespace
}  // namespace parley::rules::fault_schedules_test

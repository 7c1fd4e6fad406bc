// Gossip runs whose peers crash at each step of a checkpoint, in virtual time.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <memory>
#include <ostream>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "common/base/log.h"
#include "common/report/metrics_log.h"
#include "common/report/round_ranking.h"
#include "tests/rules/federation.h"
#include "tests/support/status_matchers.h"

namespace parley::rules::gossip_faults_test {
namespace {

namespace fs = std::filesystem;
using ::testing::HasSubstr;

const std::vector<std::string> kPeers = {"east", "north", "south", "west"};
constexpr char kRun[] = R"(
    model { logistic {} }
    local { sgd { batch_size: 8 steps: 2 } step_size { initial: 0.2 } }
    data { prepare { auto {} } columns: ["age", "ward"] held_out: 0.2
           partition { parts: 4 } })";

struct Variant {
  const char* name;
  const char* gossip;  // The fields of `gossip`.
  const char* rest = "checkpoints { every: 4 } stop { rounds: 20 }";
  absl::Duration latency = absl::Milliseconds(20);  // Between peers.
};
void PrintTo(const Variant& variant, std::ostream* out) {
  *out << variant.name;
}

constexpr char kRing[] = "topology { ring {} }";
const Variant kPlain = {"d_sgd", kRing};
// It outlasts a restart of the coordinator.
const Variant kLong = {"long", "topology { ring {} } d_sgd { momentum: 0.5 }",
                       "checkpoints { every: 4 } stop { rounds: 32 }",
                       absl::Seconds(1)};
const Variant kPatient = {
    "patience", kRing,
    "checkpoints { every: 2 best: true } stop { rounds: 200 patience: 12 }"};
const Variant kVariants[] = {
    {"momentum", "topology { ring {} } d_sgd { momentum: 0.9 }"},
    {"gradient_tracking", "topology { ring {} } gradient_tracking {}"},
    {"d2", "topology { ring {} } d2 {}"},
    {"push_sum", R"(topology { ring { directed: true } } push_sum {})"},
    {"choco", "topology { ring {} } choco { random { share: 0.5 } }"},
    {"outer", "exact_average {} outer { step_size: 0.7 momentum: 0.5 }"},
    {"random_matching", "topology { random_matching {} }"},
    {"rows", "topology { ring {} } weights: ROWS"},
    kPatient,
    {"default_interval", "", "stop { rounds: 30 }", absl::Milliseconds(100)},
    // The rounds outrun the peers' reports and their lists of checkpoints.
    {"fast", kRing, "checkpoints { every: 8 } stop { rounds: 40 }",
     absl::Microseconds(100)},
};

// The peers' files differ in size.
void StartPeer(Federation& run, const std::string& peer) {
  const auto index = std::ranges::find(kPeers, peer) - kPeers.begin();
  run.StartSite(peer, {.rows = kSiteRows + 20 * static_cast<int>(index)});
}

std::unique_ptr<Federation> Launch(const Variant& variant,
                                   std::vector<std::string> overrides = {}) {
  auto run = std::make_unique<Federation>(
      absl::StrCat(kRun, " gossip { send_result: true ", variant.gossip, " } ",
                   variant.rest),
      std::move(overrides));
  run->set_peer_latency(variant.latency);
  const absl::Status started = run->StartCoordinator();
  if (!started.ok()) Fatal(__FILE__, __LINE__, started.message());
  for (const std::string& peer : kPeers) StartPeer(*run, peer);
  return run;
}

// Returns the number after the last `words` in `text`, or 0 without them.
int64_t NumberAfter(const std::string& text, const std::string& words) {
  const size_t at = text.rfind(words);
  return at == std::string::npos ? 0
                                 : std::stoll(text.substr(at + words.size()));
}

// Follows the calls to the disk with which one peer saves its checkpoints.
class CheckpointTrace {
 public:
  struct Checkpoint {
    std::string path;
    // Opening, two calls for each write, and then kCommitCalls.
    int calls = 0;

    int64_t round() const { return NumberAfter(path, "-"); }
  };
  // Syncing and renaming the file, and opening and syncing its folder.
  static constexpr int kCommitCalls = 4;

  explicit CheckpointTrace(const SiteTrace& site)
      : prefix_(site.state_folder + "/gossip-") {}

  // Returns whether the call belongs to the latest checkpoint.
  bool OnCall(const std::string& path) {
    if (!absl::StartsWith(path, prefix_)) return false;
    if (absl::EndsWith(path, ".part")) {
      const std::string file = fs::path(path).replace_extension();
      if (all_.empty() || all_.back().path != file) all_.push_back({file});
    }
    ++all_.back().calls;
    return true;
  }

  // The first one is that of the initial state.
  const std::vector<Checkpoint>& all() const { return all_; }

 private:
  const std::string prefix_;
  std::vector<Checkpoint> all_;
};

struct Outcome {
  v1::RunStatus status;
  std::string average, best;                 // At the coordinator.
  std::map<std::string, std::string> saved;  // By peer.
  std::vector<RoundReport> rounds;
};

Outcome Complete(Federation& run) {
  Outcome outcome;
  outcome.status = run.RunToEnd();
  const std::string folder = run.run_folder() + "/";
  outcome.average = ParameterBits(folder + "model.safetensors");
  outcome.best = ParameterBits(folder + kBestFile);
  for (const std::string& peer : kPeers) {
    outcome.saved[peer] = ParameterBits(run.site(peer).model_file);
  }
  EXPECT_OK(ForEachRound(folder + "metrics.jsonl", [&](const RoundReport& r) {
    outcome.rounds.push_back(r);
  }));
  return outcome;
}

// A run that nothing has disturbed.
struct Reference : Outcome {
  std::map<std::string, std::vector<CheckpointTrace::Checkpoint>> checkpoints;
};

// No other federation may exist during the first call for a variant.
const Reference& ReferenceOf(const Variant& variant) {
  static std::map<std::string, Reference> known;
  const auto [entry, is_new] = known.try_emplace(variant.name);
  Reference& reference = entry->second;
  if (!is_new) return reference;
  const auto run = Launch(variant);
  std::map<std::string, CheckpointTrace> traces;
  for (const std::string& peer : kPeers) traces.emplace(peer, run->site(peer));
  run->disk().SetWatcher([&traces](const std::string& path) {
    for (auto& [peer, trace] : traces) trace.OnCall(path);
  });
  static_cast<Outcome&>(reference) = Complete(*run);
  run->disk().SetWatcher(nullptr);
  EXPECT_EQ(reference.status.state(), v1::FINISHED)
      << reference.status.detail();
  EXPECT_NE(reference.average, "");
  for (const auto& [peer, trace] : traces) {
    reference.checkpoints[peer] = trace.all();
    EXPECT_EQ(trace.all().back().round(), reference.status.round());
    EXPECT_EQ(reference.saved[peer],
              reference.best.empty() ? reference.average : reference.best);
  }
  return reference;
}

enum class Gaps { kForbidden, kAllowed };

// Expects that the run has finished, with one line for each round.
void ExpectFinished(const Outcome& outcome, Gaps gaps = Gaps::kForbidden) {
  ASSERT_EQ(outcome.status.state(), v1::FINISHED) << outcome.status.detail();
  EXPECT_NE(outcome.average, "");
  int64_t last = 0;
  for (const RoundReport& line : outcome.rounds) {
    ASSERT_GT(line.round, last);
    if (gaps == Gaps::kForbidden) {
      ASSERT_EQ(line.round, last + 1);
    }
    last = line.round;
  }
  EXPECT_EQ(last, outcome.status.round());
}

void ExpectUndisturbed(const Outcome& outcome, const Reference& expected,
                       Gaps gaps = Gaps::kForbidden) {
  ASSERT_NO_FATAL_FAILURE(ExpectFinished(outcome, gaps));
  ASSERT_EQ(outcome.status.round(), expected.status.round());
  EXPECT_EQ(outcome.status.detail(), expected.status.detail());
  EXPECT_TRUE(outcome.average == expected.average);
  EXPECT_TRUE(outcome.best == expected.best);
  EXPECT_TRUE(outcome.saved == expected.saved);
  for (const RoundReport& line : outcome.rounds) {
    // A peer's latest reports die with it.
    if (line.counted.size() < kPeers.size() ||
        line.metrics.contains("lost_reports")) {
      continue;
    }
    ASSERT_EQ(line.train_loss, expected.rounds.at(line.round - 1).train_loss)
        << "in round " << line.round;
  }
}

// Crashes at the steps of a checkpoint.

// The steps after a checkpoint's calls to the disk, counted from their end.
enum LateStep { kSynced, kBeforeDeletion, kAfterDeletion, kLateSteps };

// The peer crashes just before call number `step` of its checkpoint number
// `checkpoint`, or at a LateStep. Both count from 0.
struct CrashPoint {
  std::string peer;
  int checkpoint = 0;
  int step = 0;
};

// Returns each kind of step once: opening, the middle of a write, the calls
// that commit the file, and the late steps.
std::vector<int> KindsOfSteps(int calls) {
  const int commit = calls - CheckpointTrace::kCommitCalls;
  return {0,
          commit / 4 * 2,
          commit,
          commit + 1,
          commit + 3,
          calls + kSynced,
          calls + kBeforeDeletion,
          calls + kAfterDeletion};
}

// Runs until the peer reaches the point, and crashes it there.
bool CrashAt(Federation& run, const CrashPoint& point, int calls, Crash crash) {
  CheckpointTrace trace(run.site(point.peer));
  const auto& all = trace.all();
  const auto index = static_cast<size_t>(point.checkpoint);
  bool crashed = false;
  run.disk().SetWatcher([&](const std::string& path) {
    if (crashed || !trace.OnCall(path)) return;
    crashed = all.size() == index + 1 && all.back().calls == point.step + 1;
    if (crashed) run.CrashSite(point.peer, crash);
  });
  const bool reached = run.RunUntil([&] {
    return crashed || (all.size() > index && all[index].calls == calls);
  });
  run.disk().SetWatcher(nullptr);
  if (!reached || crashed) return reached;

  if (point.step != calls + kSynced) {
    // Deletions bypass the disk's watcher. The rest of the process has not yet
    // seen this one, so restoring the file gives the state just before it.
    const fs::path older = all.at(index - 1).path;
    const std::string kept = run.root() + "/older";
    fs::create_hard_link(older, kept);
    if (!run.RunUntil([&] { return !fs::exists(older); })) return false;
    if (point.step == calls + kBeforeDeletion)
      fs::create_hard_link(kept, older);
  }
  run.CrashSite(point.peer, crash);
  return true;
}

enum class Failure { kKill, kPowerLoss, kBlackout };
constexpr Failure kFailures[] = {Failure::kKill, Failure::kPowerLoss,
                                 Failure::kBlackout};

// In a blackout, all peers and the coordinator lose power at the same instant.
void Recover(Federation& run, const std::string& crashed, Failure failure) {
  if (failure != Failure::kBlackout) {
    // A machine takes longer than its lease to start again.
    run.RunFor(absl::Seconds(failure == Failure::kKill ? 1 : 40));
    return StartPeer(run, crashed);
  }
  for (const std::string& peer : kPeers) {
    if (peer != crashed) run.CrashSite(peer, Crash::kPowerLoss);
  }
  run.CrashCoordinator();
  ASSERT_OK(run.StartCoordinator());
  for (const std::string& peer : kPeers) {
    run.RunFor(absl::Seconds(2));
    StartPeer(run, peer);
  }
}

// Expects the undisturbed result, and that the run has not gone further back
// than to the latest checkpoint that all peers are known to have.
void CheckCrash(const Variant& variant, const CrashPoint& point,
                Failure failure) {
  const Reference& expected = ReferenceOf(variant);
  const auto& all = expected.checkpoints.at(point.peer);
  const int calls = all.at(point.checkpoint).calls;
  constexpr const char* kNames[] = {"kill", "power loss", "blackout"};
  SCOPED_TRACE(absl::StrCat(kNames[static_cast<int>(failure)], " of ",
                            point.peer, " at checkpoint ", point.checkpoint,
                            ", step ", point.step, " of ", calls));
  const auto run = Launch(variant);
  ASSERT_TRUE(
      CrashAt(*run, point, calls,
              failure == Failure::kKill ? Crash::kKill : Crash::kPowerLoss));
  ASSERT_NO_FATAL_FAILURE(Recover(*run, point.peer, failure));
  ExpectUndisturbed(
      Complete(*run), expected,
      failure == Failure::kBlackout ? Gaps::kAllowed : Gaps::kForbidden);

  int whole = point.checkpoint - (point.step > calls + kSynced ? 0 : 1);
  // The last round is saved without waiting for the previous ballot.
  if (point.checkpoint + 1 == std::ssize(all)) --whole;
  EXPECT_GT(NumberAfter(run->site(point.peer).log, ") at round "),
            all[std::max(whole, 0)].round());
}

// This one has an older checkpoint with trained state.
constexpr int kMiddleCheckpoint = 2;

std::vector<int> KindsOfSteps(const Variant& variant, const std::string& peer) {
  return KindsOfSteps(
      ReferenceOf(variant).checkpoints.at(peer).at(kMiddleCheckpoint).calls);
}

// Crashes each peer at each kind of step.
void CheckEveryPeer(const Variant& variant, Failure failure) {
  for (const std::string& peer : kPeers) {
    for (const int step : KindsOfSteps(variant, peer)) {
      CheckCrash(variant, {peer, kMiddleCheckpoint, step}, failure);
    }
  }
}

bool IsExhaustive() { return std::getenv("PARLEY_EVERY_QUESTION") != nullptr; }

// Crashes one peer at each kind of step, with `failures` in turn. With
// PARLEY_EVERY_QUESTION, it tries every peer with every failure.
void CheckInTurn(const Variant& variant, absl::Span<const Failure> failures) {
  if (IsExhaustive()) {
    for (const Failure failure : failures) CheckEveryPeer(variant, failure);
    return;
  }
  auto turn = static_cast<size_t>(failures.front());
  for (const int step : KindsOfSteps(variant, kPeers.front())) {
    CheckCrash(variant, {kPeers[turn % kPeers.size()], kMiddleCheckpoint, step},
               failures[turn % failures.size()]);
    ++turn;
  }
}

// The other tests rely on this order.
TEST(GossipCheckpoint, IsWrittenThenSyncedThenRenamed) {
  const auto run = Launch(kPlain);
  CheckpointTrace trace(run->site("west"));
  std::vector<std::string> paths;
  std::vector<uintmax_t> sizes;
  run->disk().SetWatcher([&](const std::string& path) {
    if (!trace.OnCall(path) || trace.all().size() != kMiddleCheckpoint + 1)
      return;
    paths.push_back(path);
    sizes.push_back(fs::is_regular_file(path) ? fs::file_size(path) : 0);
  });
  run->RunToEnd();
  run->disk().SetWatcher(nullptr);
  ASSERT_GT(trace.all().size(), kMiddleCheckpoint + 1U);
  const fs::path file = trace.all()[kMiddleCheckpoint].path;
  const std::vector<int> steps = KindsOfSteps(static_cast<int>(paths.size()));
  EXPECT_EQ(sizes[steps[0]], 0U);
  EXPECT_GT(sizes[steps[1]], 0U);
  EXPECT_LT(sizes[steps[1]], sizes[steps[2]]);
  EXPECT_EQ(paths[steps[2]], file.string() + ".part");
  EXPECT_EQ(paths[steps[3]], file);
  EXPECT_EQ(paths[steps[4]], file.parent_path());
}

TEST(GossipCheckpoint, Kill) { CheckEveryPeer(kPlain, Failure::kKill); }

TEST(GossipCheckpoint, PowerLoss) {
  CheckInTurn(kPlain, {Failure::kPowerLoss});
}

TEST(GossipCheckpoint, Blackout) { CheckInTurn(kPlain, {Failure::kBlackout}); }

class GossipAlgorithm : public ::testing::TestWithParam<Variant> {};

TEST_P(GossipAlgorithm, Resumes) {
  const int after_deletion = KindsOfSteps(GetParam(), "west").back();
  CheckCrash(GetParam(), {"west", kMiddleCheckpoint, after_deletion},
             Failure::kKill);
}

TEST_P(GossipAlgorithm, ResumesAtEveryStep) {
  CheckInTurn(GetParam(), kFailures);
}

INSTANTIATE_TEST_SUITE_P(All, GossipAlgorithm, ::testing::ValuesIn(kVariants),
                         ::testing::PrintToStringParamName());

// With PARLEY_EVERY_QUESTION, each peer crashes at each call; otherwise they
// take turns at each kind of step.
void CheckCheckpoint(int index) {
  for (size_t p = 0; p < kPeers.size(); ++p) {
    const auto& all = ReferenceOf(kPlain).checkpoints.at(kPeers[p]);
    const int calls = all.at(index).calls;
    const std::vector<int> kinds = KindsOfSteps(calls);
    // The first checkpoint has no older one, and the last two outlive theirs
    // until the final average.
    const bool deletes = index > 0 && index + 2 < std::ssize(all);
    size_t turn = p + index;
    for (int step = 0; step < calls + (deletes ? kLateSteps : 1); ++step) {
      if (!IsExhaustive() && std::ranges::count(kinds, step) == 0) continue;
      for (const Failure failure : kFailures) {
        if (!IsExhaustive() && turn++ % kPeers.size() != 0) continue;
        CheckCrash(kPlain, {kPeers[p], index, step}, failure);
      }
    }
  }
}

TEST(GossipCheckpoint, LaterCheckpoints) {
  const auto count = std::ssize(ReferenceOf(kPlain).checkpoints.at("west"));
  for (int index = IsExhaustive() ? 1 : static_cast<int>(count) - 2;
       index < count; ++index)
    CheckCheckpoint(index);
}

TEST(GossipCheckpoint, InitialState) { CheckCheckpoint(0); }

// The best round is before the cut, so only the checkpoints hold its model.
TEST(GossipResume, KeepsTheBestRound) {
  const Reference& expected = ReferenceOf(kPatient);
  ASSERT_LT(expected.status.round(), 200);
  ASSERT_NE(expected.best, "");
  ASSERT_NE(expected.best, expected.average);
  const auto& all = expected.checkpoints.at("north");
  for (const Failure failure : {Failure::kKill, Failure::kBlackout}) {
    CheckCrash(kPatient, {"north", static_cast<int>(all.size()) - 1, 0},
               failure);
  }
}

// Other failures.

void LoseFolder(Federation& run, const std::string& peer) {
  run.CrashSite(peer, Crash::kKill);
  fs::remove_all(run.site(peer).state_folder);
}

TEST(GossipResume, PeerWithoutItsFolderCopiesAModel) {
  const auto run = Launch(kLong);
  ASSERT_TRUE(RunToRound(*run, 10));
  LoseFolder(*run, "west");
  run->RunFor(absl::Seconds(5));
  StartPeer(*run, "west");
  const Outcome outcome = Complete(*run);
  ASSERT_NO_FATAL_FAILURE(ExpectFinished(outcome));
  EXPECT_THAT(outcome.status.detail(), HasSubstr("west restarted in round"));
  EXPECT_THAT(outcome.status.detail(), HasSubstr("another peer's model"));
  for (const auto& [peer, bits] : outcome.saved) {
    EXPECT_TRUE(bits == outcome.average) << peer;
  }
}

TEST(GossipResume, OthersFinishWithoutAPeerThatIsGoneIfAllowed) {
  Variant allowed = kLong;
  allowed.rest =
      "checkpoints { every: 4 } stop { rounds: 32 } cohort { min: 2 }";
  const auto run = Launch(allowed);
  ASSERT_TRUE(RunToRound(*run, 10));
  run->KillSite("west");
  run->RunFor(absl::Seconds(45));
  EXPECT_THAT(run->status().detail(), HasSubstr("paused for up to 1m"));
  const Outcome outcome = Complete(*run);
  ASSERT_NO_FATAL_FAILURE(ExpectFinished(outcome));
  EXPECT_THAT(outcome.status.detail(),
              HasSubstr("3 of 4 peers completed all rounds: west"));
  for (const auto& [peer, bits] : outcome.saved) {
    EXPECT_TRUE(bits == (peer == "west" ? "" : outcome.average)) << peer;
  }
}

TEST(GossipResume, OthersKeepTheCutOfAPeerThatCannotSave) {
  const Reference& expected = ReferenceOf(kLong);
  const auto run = Launch(kLong);
  ASSERT_TRUE(RunToRound(*run, 10));
  run->disk().Fail(run->site("west").state_folder + "/gossip-", ENOSPC);
  ASSERT_TRUE(RunToRound(*run, 24));
  EXPECT_THAT(run->status().detail(),
              HasSubstr("west cannot save its checkpoints"));
  run->disk().Fail("", 0);
  run->CrashSite("west", Crash::kKill);
  StartPeer(*run, "west");
  ExpectUndisturbed(Complete(*run), expected);
}

TEST(GossipResume, ManyFailedCheckpointsInSecondsDoNotLoseTheCut) {
  const Reference& expected = ReferenceOf(kLong);
  const auto run = Launch(kLong, {"checkpoints.every=1"});
  ASSERT_TRUE(RunToRound(*run, 3));
  run->disk().Fail(run->site("west").state_folder + "/gossip-", ENOSPC);
  ASSERT_TRUE(RunToRound(*run, 29));
  run->CrashSite("east", Crash::kKill);
  StartPeer(*run, "east");
  run->disk().Fail("", 0);
  ExpectUndisturbed(Complete(*run), expected);
}

// The peer has taken part in the final average.
bool CrashBeforeSavingTheModel(Federation& run, const std::string& peer) {
  const std::string file = run.site(peer).model_file;
  bool crashed = false;
  run.disk().SetWatcher([&](const std::string& path) {
    if (absl::StartsWith(path, file) && !std::exchange(crashed, true))
      run.CrashSite(peer, Crash::kKill);
  });
  const bool reached = run.RunUntil([&] { return crashed; });
  run.disk().SetWatcher(nullptr);
  fs::remove(file);
  return reached;
}

TEST(GossipResume, PeersRepeatTheAverageForOneThatLostIt) {
  const Reference& expected = ReferenceOf(kPlain);
  for (const Failure failure : {Failure::kKill, Failure::kPowerLoss}) {
    const auto run = Launch(kPlain);
    ASSERT_TRUE(CrashBeforeSavingTheModel(*run, "west"));
    Recover(*run, "west", failure);
    const Outcome outcome = Complete(*run);
    ExpectUndisturbed(outcome, expected);
    EXPECT_GE(outcome.rounds.back().counted.size(), kPeers.size() - 1);
  }
}

TEST(GossipResume, DonePeerRestartsWithOneThatLostTheAverage) {
  const Reference& expected = ReferenceOf(kPlain);
  const auto run = Launch(kPlain);
  ASSERT_TRUE(CrashBeforeSavingTheModel(*run, "west"));
  run->RunFor(absl::Seconds(5));
  run->CrashSite("east", Crash::kPowerLoss);
  for (const char* peer : {"east", "west"}) StartPeer(*run, peer);
  ExpectUndisturbed(Complete(*run), expected);
}

TEST(GossipResume, PeerWithoutItsLastCheckpointGetsTheAverage) {
  const Reference& expected = ReferenceOf(kPlain);
  const auto run = Launch(kPlain);
  ASSERT_TRUE(CrashBeforeSavingTheModel(*run, "west"));
  for (const auto& file :
       fs::recursive_directory_iterator(run->site("west").state_folder)) {
    if (file.path().filename() == "checkpoint-0-20") fs::resize_file(file, 0);
  }
  Recover(*run, "west", Failure::kKill);
  ExpectUndisturbed(Complete(*run), expected);
}

TEST(GossipResume, ClippedPeersNeverAverage) {
  const auto complete = [](bool crashes) {
    Federation run(absl::StrCat(kRun, " gossip { ", kRing,
                                " clipped_gossip {} } ", kPlain.rest),
                   {});
    EXPECT_OK(run.StartCoordinator());
    for (const std::string& peer : kPeers) StartPeer(run, peer);
    if (crashes) {
      EXPECT_TRUE(CrashBeforeSavingTheModel(run, "west"));
      Recover(run, "west", Failure::kKill);
    }
    return Complete(run).saved;
  };
  const auto expected = complete(false);
  EXPECT_NE(expected.at("east"), expected.at("west"));
  EXPECT_TRUE(complete(true) == expected);
}

TEST(GossipResume, ResultNamesAPeerThatLostTheAverage) {
  const Reference& expected = ReferenceOf(kPlain);
  const auto run = Launch(kPlain);
  ASSERT_TRUE(CrashBeforeSavingTheModel(*run, "west"));
  const Outcome outcome = Complete(*run);
  EXPECT_TRUE(outcome.average == expected.average);
  EXPECT_THAT(outcome.status.detail(), HasSubstr("the average includes west"));
}

TEST(GossipResume, ResultSaysThatTheRunStartedOver) {
  const auto run = Launch(kLong, {"checkpoints.every=0"});
  ASSERT_TRUE(RunToRound(*run, 25));
  run->CrashSite("west", Crash::kPowerLoss);
  Recover(*run, "west", Failure::kBlackout);
  EXPECT_THAT(Complete(*run).status.detail(),
              HasSubstr("had no common checkpoint, and repeated the first"));
}

TEST(GossipResume, ResultNamesAPeerWithoutTheBestModel) {
  // Without steps, the first round remains the best.
  const auto run =
      Launch(kLong, {"checkpoints.best=true", "local.step_size.initial=1e-30"});
  ASSERT_TRUE(RunToRound(*run, 10));
  LoseFolder(*run, "west");
  StartPeer(*run, "west");
  EXPECT_THAT(Complete(*run).status.detail(),
              HasSubstr("west lacks the best round's model"));
}

TEST(GossipResume, PausesBelowTheMinimum) {
  const Reference& expected = ReferenceOf(kLong);
  const auto run = Launch(kLong, {"cohort.min_to_continue=3"});
  ASSERT_TRUE(RunToRound(*run, 10));
  for (const char* peer : {"north", "west"}) run->CrashSite(peer, Crash::kKill);
  run->RunFor(absl::Minutes(2));
  const int64_t round = run->status().round();
  run->RunFor(absl::Minutes(10));
  EXPECT_EQ(run->status().round(), round);
  EXPECT_LT(round, 20);
  EXPECT_THAT(run->status().detail(), HasSubstr("only 2 of the 3 peers"));
  for (const char* peer : {"north", "west"}) StartPeer(*run, peer);
  ExpectUndisturbed(Complete(*run), expected);
}

// One of the stops ends the run just before the round of a checkpoint.
TEST(GossipResume, StoppedRunResumes) {
  const Reference& expected = ReferenceOf(kLong);
  for (int64_t round = 6; round < 10; ++round) {
    SCOPED_TRACE(absl::StrCat("stop in round ", round));
    const auto run = Launch(kLong);
    ASSERT_TRUE(RunToRound(*run, round));
    ASSERT_OK(run->StopRun());
    const Outcome stopped = Complete(*run);
    ASSERT_EQ(stopped.status.state(), v1::STOPPED) << stopped.status.detail();
    EXPECT_LT(stopped.status.round(), expected.status.round());
    EXPECT_NE(stopped.average, "");
    for (const auto& [peer, bits] : stopped.saved) {
      EXPECT_TRUE(bits == stopped.average) << peer;
      run->CrashSite(peer, Crash::kPowerLoss);
    }
    run->CrashCoordinator();
    ASSERT_OK(run->StartCoordinator());
    for (const std::string& peer : kPeers) StartPeer(*run, peer);
    ExpectUndisturbed(Complete(*run), expected);
  }
}

TEST(GossipResume, PeerThatAStopHasDroppedReturns) {
  for (const char* gossip : {kRing, "d_sgd {}", "exact_average {}"}) {
    SCOPED_TRACE(gossip);
    const auto run = Launch({"dropped", gossip, kLong.rest, kLong.latency});
    ASSERT_TRUE(RunToRound(*run, 8));
    run->CrashSite("west", Crash::kKill);
    run->RunFor(absl::Seconds(30));
    ASSERT_OK(run->StopRun());
    ASSERT_EQ(run->RunToEnd().state(), v1::STOPPED);
    for (const std::string& peer : kPeers) {
      if (peer != "west") run->CrashSite(peer, Crash::kKill);
    }
    run->CrashCoordinator();
    ASSERT_OK(run->StartCoordinator());
    for (const std::string& peer : kPeers) {
      if (peer != "west") StartPeer(*run, peer);
    }
    run->RunFor(absl::Seconds(10));
    StartPeer(*run, "west");
    const v1::RunStatus status = run->RunToEnd();
    EXPECT_EQ(status.state(), v1::FINISHED) << status.detail();
  }
}

TEST(GossipResume, RunKilledWhileStoppingResumes) {
  const Reference& expected = ReferenceOf(kLong);
  const auto run = Launch(kLong);
  ASSERT_TRUE(RunToRound(*run, 10));
  ASSERT_OK(run->StopRun());
  run->RunFor(absl::Seconds(1));
  for (const std::string& peer : kPeers) run->CrashSite(peer, Crash::kKill);
  run->CrashCoordinator();
  ASSERT_OK(run->StartCoordinator());
  for (const std::string& peer : kPeers) StartPeer(*run, peer);
  ExpectUndisturbed(Complete(*run), expected, Gaps::kAllowed);
}

TEST(GossipResume, PeersOutliveTheCoordinator) {
  const Reference& expected = ReferenceOf(kLong);
  const auto run = Launch(kLong);
  ASSERT_TRUE(RunToRound(*run, 10));
  run->CrashCoordinator();
  ASSERT_OK(run->StartCoordinator());
  ExpectUndisturbed(Complete(*run), expected, Gaps::kAllowed);
}

// The other peers take longer to reconnect than the one that has restarted.
TEST(GossipResume, PeerRestartsWithTheCoordinator) {
  const Reference& expected = ReferenceOf(kLong);
  const auto run = Launch(kLong);
  ASSERT_TRUE(RunToRound(*run, 10));
  run->CrashCoordinator();
  run->CrashSite("west", Crash::kKill);
  run->RunFor(absl::Seconds(10));
  ASSERT_OK(run->StartCoordinator());
  StartPeer(*run, "west");
  ExpectUndisturbed(Complete(*run), expected, Gaps::kAllowed);
}

TEST(GossipResume, PeersThatFinishedAloneDeliverTheResult) {
  const Reference& expected = ReferenceOf(kLong);
  const auto run = Launch(kLong);
  ASSERT_TRUE(RunToRound(*run, 10));
  run->CrashCoordinator();
  run->RunFor(absl::Minutes(15));
  ASSERT_OK(run->StartCoordinator());
  for (const std::string& peer : kPeers) {
    ASSERT_EQ(run->site(peer).exit, absl::OkStatus());
    StartPeer(*run, peer);
  }
  const Outcome outcome = Complete(*run);
  ASSERT_NO_FATAL_FAILURE(ExpectFinished(outcome, Gaps::kAllowed));
  EXPECT_TRUE(outcome.average == expected.average);
  EXPECT_THAT(outcome.status.detail(), HasSubstr("to 32 were lost"));
}

// The backup lacks the epoch that the peers are in.
TEST(GossipResume, CoordinatorFromAnOlderBackup) {
  const Reference& expected = ReferenceOf(kLong);
  for (const bool peers_restart : {false, true}) {
    SCOPED_TRACE(peers_restart ? "the peers restart"
                               : "the peers keep running");
    const auto run = Launch(kLong);
    ASSERT_TRUE(RunToRound(*run, 3));
    run->BackUpCoordinator();
    ASSERT_TRUE(RunToRound(*run, 9));
    run->CrashSite("west", Crash::kKill);
    run->RunFor(absl::Seconds(1));
    StartPeer(*run, "west");
    ASSERT_TRUE(RunToRound(*run, 16));
    run->RestoreBackup();
    ASSERT_OK(run->StartCoordinator());
    for (const std::string& peer : kPeers) {
      if (!peers_restart) break;
      run->CrashSite(peer, Crash::kKill);
      StartPeer(*run, peer);
    }
    ExpectUndisturbed(Complete(*run), expected, Gaps::kAllowed);
  }
}

TEST(GossipResume, AsynchronousPeersUseTheirOwnCheckpoints) {
  const auto run = Launch({"ad_psgd", "topology { ring {} } ad_psgd {}",
                           "checkpoints { every: 4 } stop { rounds: 30 }",
                           absl::Milliseconds(200)});
  ASSERT_TRUE(RunToRound(*run, 10));
  for (const std::string& peer : kPeers)
    run->CrashSite(peer, Crash::kPowerLoss);
  run->RunFor(absl::Seconds(30));
  for (const std::string& peer : kPeers) StartPeer(*run, peer);
  const Outcome outcome = Complete(*run);
  ASSERT_NO_FATAL_FAILURE(ExpectFinished(outcome));
  for (const auto& [peer, bits] : outcome.saved) {
    EXPECT_TRUE(bits == outcome.average) << peer;
    EXPECT_THAT(
        outcome.status.detail(),
        ::testing::ContainsRegex(
            peer + " restarted in round [0-9]+ from its own step [1-9]"));
  }
}

}  // namespace
}  // namespace parley::rules::gossip_faults_test

#include <cstdint>
#include <cstdio>
#include <optional>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/flags.h"
#include "common/base/machine.h"
#include "common/features/client_state.h"
#include "server/store/recorded_run.h"
#include "tools/cli/command.h"
#include "tools/sim/simulator.h"

namespace parley {
namespace {

// Runs the recorded rounds anew. The first round, if any, whose model differs.
absl::StatusOr<std::optional<int64_t>> FirstDifference(const RecordedRun& run,
                                                       int64_t* rounds) {
  SimulatorOptions options;
  options.config = run.opened.config();
  if (options.config.privacy().has_dp()) {
    return absl::FailedPreconditionError(
        "cannot replay this run: with privacy.dp, its batches and noise are "
        "the clients' secrets, which the seed does not determine");
  }
  if (!options.config.data().has_train()) {
    return absl::FailedPreconditionError(
        "cannot replay this run: its clients trained on their own data, which "
        "is not available here");
  }
  // An update may have to wait for its turn much longer than in the real run.
  options.config.mutable_limits()->set_staging_bytes(UsableMemory());
  options.threads = UsableCores();
  options.script = ReplayScript(run);
  if (options.script.empty()) {
    return absl::FailedPreconditionError(
        "cannot replay this run: it has no completed rounds");
  }
  std::optional<int64_t> differs;
  options.on_round = [&](const RoundReport& round) {
    ++*rounds;
    const auto recorded = run.rounds.find(round.round);
    const bool same =
        recorded != run.rounds.end() && recorded->second.committed &&
        recorded->second.committed->model_hash() == round.model_hash;
    if (!same && !differs.has_value()) differs = round.round;
  };
  options.say = [](LogLevel level, const std::string& text) {
    if (level != LogLevel::kInfo) absl::FPrintF(stderr, "%s\n", text);
  };
  const int64_t expected = static_cast<int64_t>(options.script.size());
  const auto result = Simulate(std::move(options));
  if (!result.ok()) return result.status();
  if (*rounds != expected) {
    return absl::InternalError(
        absl::StrCat("only ", *rounds, " of ", expected,
                     " rounds were replayed: ", result->status.detail()));
  }
  return differs;
}

// A secure sum records that a client had lost its state, but not which one. It
// records the same if an update was scaled down.
bool HidesLostState(const RecordedRun& run, int64_t round) {
  const auto it = run.rounds.find(round);
  return it != run.rounds.end() && it->second.committed &&
         KeepsClientState(run.opened.config()) &&
         absl::c_any_of(it->second.committed->totals(),
                        [](const auto& total) { return total.state_lost(); });
}

}  // namespace

int ReplayCommand(int argc, const char* const* argv) {
  Flags flags(
      {"parley replay", "RUN",
       "Repeats the run in the folder RUN, using the clients that\n"
       "contributed to each round, and compares each round's model with the\n"
       "recorded one, bit for bit. An exact match requires the same build of\n"
       "Parley and the same type of CPU.\n",
       "Example:\n"
       "  $ parley replay runs/fashion_fedavg-1\n"
       "\n"
       "Exit codes:\n"
       "  0  all models match\n"
       "  1  a model differs, or the run cannot be replayed\n"
       "  2  invalid command line\n",
       1, 1});
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  const auto run = ReadRecordedRun(flags.arguments()[0]);
  if (!run.ok()) return Complain(run.status());
  int64_t rounds = 0;
  const auto differs = FirstDifference(*run, &rounds);
  if (!differs.ok()) return Complain(differs.status());
  if (differs->has_value()) {
    return Complain(absl::DataLossError(absl::StrCat(
        "round ", **differs,
        " of the replay produced a model that differs from the recorded one; ",
        HidesLostState(*run, **differs)
            ? "a client may have lost its state in that round, and the secure "
              "sum does not reveal which; otherwise, "
            : "",
        "an exact match needs the same data, Parley build and type of CPU")));
  }
  absl::PrintF("replayed %d rounds: every model is the same, bit for bit\n",
               rounds);
  return kExitOk;
}

}  // namespace parley

#include "tests/faults/farm_runs.h"

#include <algorithm>
#include <fstream>
#include <iterator>
#include <set>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/files/parameter_file.h"
#include "common/report/metrics_log.h"
#include "common/report/run_status.h"
#include "server/run/run_files.h"
#include "server/store/run_store.h"

namespace parley {
namespace {

std::string ReadAll(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  return {std::istreambuf_iterator<char>(file), {}};
}

}  // namespace

FarmPlan PlanOf(const Schedule& schedule, bool undisturbed) {
  FarmPlan plan;
  if (schedule.fleet) {
    const auto runs = schedule.privacy ? absl::MakeConstSpan(kPrivateFleetRuns)
                                       : absl::MakeConstSpan(kFleetRuns);
    const FarmRun& run = runs[schedule.seed % runs.size()];
    const uint64_t variant = schedule.seed / runs.size();
    plan = {{&run}, run.clients, variant % 3 != 0, run.noised};
    plan.repeatable = run.name != std::string("changing");
    plan.once = variant % 3 == 1;
    plan.empty = static_cast<int>(variant % 2) * 2;
    return plan;
  }
  if (!schedule.privacy) {
    for (size_t i = 0; i < (undisturbed ? std::size(kFarmRuns) : 3); ++i) {
      plan.runs.push_back(
          &kFarmRuns[(schedule.seed + i) % std::size(kFarmRuns)]);
    }
    return plan;
  }
  if (undisturbed) {
    plan.clients = kPrivateClients;
    for (const FarmRun& run : kPrivateRuns) {
      if (run.waits) plan.runs.push_back(&run);
    }
    return plan;
  }
  constexpr size_t kRuns = std::size(kPrivateRuns);
  const FarmRun& first = kPrivateRuns[schedule.seed % kRuns];
  const FarmRun& second = kPrivateRuns[(schedule.seed + 1) % kRuns];
  const uint64_t variant = schedule.seed / kRuns;
  plan = {{&first}, first.clients, variant % 2 == 1, first.noised};
  // Keys are costly, so only a few schedules have two runs at once.
  if (variant % 9 == 0 && second.clients == first.clients &&
      second.noised == first.noised) {
    plan.runs.push_back(&second);
  } else if (!first.waits) {
    plan.replaces_sites = variant % 4 >= 2;
    plan.repeatable = variant % 3 != 1 || first.noised;
  }
  return plan;
}

absl::StatusOr<v1::RunStatus> StatusIn(const std::string& folder) {
  PARLEY_ASSIGN_OR_RETURN(
      v1::RunStatus status,
      ReadStatusJson(ReadAll(absl::StrCat(folder, "/", kStatusFile))));
  status.set_folder(folder);
  return status;
}

std::string ModelIn(const std::string& folder) {
  // The file's metadata has the run's warnings, which faults may change.
  const auto file = ReadParameters(absl::StrCat(folder, "/", kModelFile));
  if (!file.ok()) return "";
  return {file->values.data(), static_cast<size_t>(file->values.bytes())};
}

bool LostClientState(const std::string& folder) {
  const auto journal = ReadJournal(absl::StrCat(folder, "/", kJournalFile));
  if (!journal.ok()) return false;
  for (const v1::JournalRecord& record : journal->records) {
    const v1::RoundCommitted& round = record.round_committed();
    if (std::ranges::any_of(round.outcomes(), &v1::TaskOutcome::state_lost) ||
        std::ranges::any_of(round.totals(), &v1::TaskOutcome::state_lost)) {
      return true;
    }
  }
  return false;
}

std::string Described(absl::Span<const v1::RunStatus> runs) {
  std::string text = absl::StrCat(runs.size(), " runs");
  for (const v1::RunStatus& run : runs) {
    absl::StrAppend(&text, "; ", run.run(), " ", v1::RunState_Name(run.state()),
                    " round ", run.round(), ": ", run.detail());
  }
  return text;
}

absl::Status CheckRounds(const v1::RunStatus& status, const FarmRun& run) {
  PARLEY_ASSIGN_OR_RETURN(
      const std::vector<RoundReport> rounds,
      ReadMetrics(absl::StrCat(status.folder(), "/", kMetricsFile)));
  // Updates that were sent in vain use up the privacy budget, too.
  const bool spent = absl::StrContains(status.detail(), "privacy budget left");
  if (rounds.size() != static_cast<size_t>(run.rounds) && !spent) {
    return absl::InternalError(
        absl::StrCat(status.run(), " tells of ", rounds.size(), " rounds"));
  }
  for (size_t i = 0; i < rounds.size(); ++i) {
    const std::vector<std::string>& counted = rounds[i].counted;
    const std::set<std::string> clients(counted.begin(), counted.end());
    if (rounds[i].round != static_cast<int64_t>(i) + 1 ||
        clients.size() != counted.size() ||
        clients.size() < (run.waits ? run.clients : run.counted)) {
      return absl::InternalError(absl::StrCat(
          status.run(), ": round ", rounds[i].round, " in line ", i + 1,
          " counts ", counted.size(), " answers of ", clients.size()));
    }
  }
  return absl::OkStatus();
}

}  // namespace parley

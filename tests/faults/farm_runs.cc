#include "tests/faults/farm_runs.h"

#include <fstream>
#include <iterator>
#include <set>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/report/metrics_log.h"
#include "common/report/run_status.h"
#include "server/run/run_files.h"
#include "server/store/run_store.h"
#include "tests/faults/schedule.h"

namespace parley {
namespace {

std::string ReadAll(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  return {std::istreambuf_iterator<char>(file), {}};
}

}  // namespace

absl::StatusOr<v1::RunStatus> StatusIn(const std::string& folder) {
  PARLEY_ASSIGN_OR_RETURN(
      v1::RunStatus status,
      ReadStatusJson(ReadAll(absl::StrCat(folder, "/", kStatusFile))));
  status.set_folder(folder);
  return status;
}

std::string ModelIn(const std::string& folder) {
  return ReadAll(absl::StrCat(folder, "/", kModelFile));
}

bool LostClientState(const std::string& folder) {
  const absl::StatusOr<RecordedRun> run = ReadRecordedRun(folder);
  if (!run.ok()) return false;
  for (const auto& [number, round] : run->rounds) {
    for (const v1::CohortMember& member : round.counted) {
      if (member.state_lost()) return true;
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
  if (rounds.size() != static_cast<size_t>(run.rounds)) {
    return absl::InternalError(
        absl::StrCat(status.run(), " tells of ", rounds.size(), " rounds"));
  }
  for (size_t i = 0; i < rounds.size(); ++i) {
    const std::vector<std::string>& counted = rounds[i].counted;
    const std::set<std::string> clients(counted.begin(), counted.end());
    if (rounds[i].round != static_cast<int64_t>(i) + 1 ||
        clients.size() != counted.size() ||
        clients.size() < (run.waits ? kFarmClients : run.counted)) {
      return absl::InternalError(absl::StrCat(
          status.run(), ": round ", rounds[i].round, " in line ", i + 1,
          " counts ", counted.size(), " answers of ", clients.size()));
    }
  }
  return absl::OkStatus();
}

}  // namespace parley

#include "modules/papers/study/pipeline/cell_folder.h"

#include <google/protobuf/util/message_differencer.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <map>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/defaults.h"
#include "common/config/run_text.h"
#include "common/features/client_state.h"
#include "common/files/file_io.h"
#include "common/report/metrics_log.h"
#include "common/setup/facts.h"
#include "common/setup/load.h"
#include "common/setup/probe_data.h"
#include "common/setup/stored_run.h"
#include "server/run/run_files.h"
#include "server/store/checkpoint.h"
#include "server/store/resumed_run.h"
#include "server/store/run_store.h"

namespace parley {
namespace {

// Ignores an exported model's path, because a run folder refers to its own copy
// of the file. The model's hash is still compared.
bool IsSameRun(const v1::RunConfig& stored, const v1::RunConfig& wanted) {
  google::protobuf::util::MessageDifferencer differencer;
  differencer.IgnoreField(v1::Exported::descriptor()->FindFieldByName("path"));
  return differencer.Compare(stored, wanted);
}

bool CanGoOn(const std::string& folder, const Cell& cell) {
  if (cell.config.has_gossip() || ListCheckpoints(folder).empty()) return false;
  // Simulated clients keep their state in memory, so the result would differ.
  if (KeepsClientState(cell.config) || cell.config.has_personal()) return false;
  const auto run = ReadWrittenRun(absl::StrCat(folder, "/", kRunFile));
  if (!run.ok() || !IsSameRun(run->written, cell.config)) return false;
  const auto end = EndOfCell(folder, cell);
  if (end.ok() && end->state() != v1::STOPPED) return false;
  // A last round that was broken off would stay without its measurements.
  bool rounds_left = false;
  const absl::Status read = ForEachRoundFromEnd(
      absl::StrCat(folder, "/", kMetricsFile),
      [&](const absl::StatusOr<RoundReport>& last, LinePlace) {
        rounds_left = last.ok() && last->round < cell.config.stop().rounds();
        return false;
      });
  return read.ok() && rounds_left;
}

}  // namespace

std::string CellFolder(const std::string& study_folder, const Cell& cell) {
  return absl::StrCat(study_folder, "/cells/", cell.name);
}

absl::Status StateDataFacts(absl::Span<Cell> cells) {
  std::map<std::string, DataFacts> known;
  for (Cell& cell : cells) {
    v1::RunConfig key;  // what the facts can depend on
    *key.mutable_data() = cell.config.data();
    *key.mutable_model() = cell.config.model();
    // Column statistics have the noise of their cell's budget, or none.
    *key.mutable_privacy() = cell.config.privacy();
    key.set_seed(cell.config.seed());
    const std::string text = key.SerializeAsString();
    auto it = known.find(text);
    if (it == known.end()) {
      PARLEY_ASSIGN_OR_RETURN(const DataFacts facts, ProbeData(cell.config));
      it = known.emplace(text, facts).first;
    }
    StateFacts(it->second, &cell.config);
  }
  return absl::OkStatus();
}

absl::StatusOr<v1::RunStatus> EndOfCell(const std::string& folder,
                                        const Cell& cell) {
  PARLEY_ASSIGN_OR_RETURN(const std::string status,
                          ReadWhole(absl::StrCat(folder, "/", kStatusFile)));
  PARLEY_ASSIGN_OR_RETURN(WrittenRun run,
                          ReadWrittenRun(absl::StrCat(folder, "/", kRunFile)));
  FillDefaults(&run.written);  // what was added since
  v1::RunConfig config = cell.config;
  if (HasBegun(folder)) {
    PARLEY_ASSIGN_OR_RETURN(config,
                            UpgradeStoredRun(folder, cell.written, config));
    // As in StateFacts, a run that goes by position does not state that.
    if (!config.data().by_name()) config.mutable_data()->clear_by_name();
  }
  if (!IsSameRun(run.written, config)) {
    return absl::NotFoundError(
        absl::StrCat(folder, " contains a run with a different configuration"));
  }
  return ReadStatusJson(status);
}

absl::Status RemoveCellStatus(const std::string& folder) {
  const std::string path = absl::StrCat(folder, "/", kStatusFile);
  if (unlink(path.c_str()) == 0 || errno == ENOENT || errno == ENOTDIR) {
    return absl::OkStatus();
  }
  return absl::ErrnoToStatus(errno, "cannot remove " + path);
}

absl::Status PrepareCellFolder(const std::string& folder, const Cell& cell) {
  if (CanGoOn(folder, cell)) return RemoveCellStatus(folder);
  std::error_code error;
  std::filesystem::remove_all(folder, error);
  if (!error) std::filesystem::create_directories(folder, error);
  if (error) {
    return absl::ErrnoToStatus(
        error.value(), absl::StrCat("cannot create the folder ", folder));
  }
  PARLEY_RETURN_IF_ERROR(ReplaceFile(absl::StrCat(folder, "/", kWrittenFile),
                                     PrintRun(cell.written)));
  return ReplaceFile(absl::StrCat(folder, "/", kRunFile),
                     PrintRun(cell.config));
}

}  // namespace parley

#include "server/host/run_removal.h"

#include <google/protobuf/text_format.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <functional>
#include <iterator>
#include <limits>
#include <map>
#include <system_error>
#include <tuple>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/run_text.h"
#include "common/features/rules/rules.h"
#include "common/files/fence.h"
#include "common/files/file_io.h"
#include "common/setup/load.h"
#include "server/host/queue_folder.h"
#include "server/host/run_names.h"
#include "server/host/run_times.h"
#include "server/run/run_files.h"
#include "server/store/recorded_run.h"
#include "server/store/run_store.h"

namespace parley {
namespace {

namespace fs = std::filesystem;

// A run still counts if it has lost its run file.
bool HasRunFiles(const fs::path& folder) {
  std::error_code error;
  return fs::exists(folder / kRunFile, error) ||
         fs::exists(folder / kWrittenFile, error) ||
         fs::exists(folder / kSubmitTimeFile, error);
}

bool IsRunFolder(const fs::path& folder) {
  std::error_code error;
  return fs::is_directory(fs::symlink_status(folder, error)) &&
         HasRunFiles(folder);
}

absl::StatusOr<v1::RunStatus> ReadOutcome(const fs::path& folder) {
  PARLEY_ASSIGN_OR_RETURN(const std::string text,
                          ReadWhole(folder / kStatusFile));
  return ReadStatusJson(text);
}

bool IsInside(const std::string& path, const fs::path& folder) {
  std::error_code error;
  for (fs::path at = fs::weakly_canonical(path, error); at.has_relative_path();
       at = at.parent_path()) {
    if (fs::equivalent(at, folder, error)) return true;
  }
  return false;
}

std::string SummaryOfRun(const fs::path& folder) {
  const absl::StatusOr<v1::RunStatus> status = ReadOutcome(folder);
  if (!status.ok()) return "outcome unknown";
  std::string text =
      absl::StrCat(absl::AsciiStrToLower(v1::RunState_Name(status->state())),
                   " in round ", status->round());
  if (status->has_epsilon()) {
    absl::StrAppend(&text, ", epsilon ", status->epsilon(), " at delta ",
                    status->delta());
  }
  return text;
}

uint64_t SizeOfFiles(const fs::path& folder) {
  uint64_t bytes = 0;
  std::error_code error;
  const fs::recursive_directory_iterator end;
  for (fs::recursive_directory_iterator it(folder, error); !error && it != end;
       it.increment(error)) {
    std::error_code ignored;
    if (!fs::is_regular_file(it->symlink_status(ignored))) continue;
    const uintmax_t size = it->file_size(ignored);
    if (!ignored) bytes += size;
  }
  return bytes;
}

absl::Status DeleteFolder(const fs::path& folder) {
  std::error_code error;
  fs::remove_all(folder, error);
  if (!error) return absl::OkStatus();
  return absl::ErrnoToStatus(error.value(),
                             absl::StrCat("cannot delete ", folder.string()));
}

// Returns what is known of a run whose status file cannot be read.
v1::RunStatus OutcomeWithoutStatus(const fs::path& folder,
                                   const absl::Status& why) {
  v1::RunStatus run;
  run.set_run(ParseRunFile(folder).name());
  if (run.run().empty()) run.set_run(folder.filename().string());
  run.set_submitted_by(ReadSubmitter(folder));
  v1::RunState state = v1::FAILED;
  const auto outline = ReadRunOutline(folder);
  const bool is_known = outline.ok() && outline->ended &&
                        v1::RunState_Parse(outline->ended->state(), &state);
  run.set_state(is_known ? state : v1::FAILED);
  run.set_detail(absl::StrCat("its ", kStatusFile, " cannot be read: ",
                              Printable(why.message(), 1000)));
  return run;
}

// Returns the queue's ended runs, the latest first. The run files are read only
// `with_damaged`, which includes the runs whose status file cannot be read.
absl::StatusOr<std::vector<v1::RunStatus>> LatestOutcomes(
    const fs::path& parent, size_t most, bool with_damaged) {
  PARLEY_ASSIGN_OR_RETURN(const auto names, ListFolderEntries(parent));
  // Copying a folder can change its files' times, so these only order the runs
  // of earlier releases, which recorded no end.
  using End = std::tuple<int64_t, fs::file_time_type, std::string>;
  std::map<End, v1::RunStatus, std::greater<>> latest;
  for (const std::string& name : names) {
    if (!IsRunName(name) || !IsRunFolder(parent / name)) continue;
    const fs::path file = parent / name / kStatusFile;
    const absl::StatusOr<std::string> text = ReadWhole(file);
    if (absl::IsNotFound(text.status()) && !HasLeftQueue(parent / name))
      continue;
    absl::StatusOr<v1::RunStatus> status =
        text.ok() ? ReadStatusJson(*text) : text.status();
    if (!status.ok() && with_damaged)
      status = OutcomeWithoutStatus(parent / name, status.status());
    // `parley run` numbers its folders too, but not its runs.
    if (!status.ok() || status->run() != name) continue;
    status->set_folder(absl::StrCat(parent.string(), "/", name));
    std::error_code ignored;
    latest[{EndTimeInStatusJson(text.value_or("")),
            fs::last_write_time(file, ignored), name}] = *std::move(status);
    if (latest.size() > most) latest.erase(std::prev(latest.end()));
  }
  std::vector<v1::RunStatus> outcomes;
  outcomes.reserve(latest.size());
  for (auto& [end, status] : latest) outcomes.push_back(std::move(status));
  return outcomes;
}

}  // namespace

v1::RunConfig ParseRunFile(const fs::path& folder) {
  google::protobuf::TextFormat::Parser parser;
  parser.AllowUnknownField(true);
  v1::RunConfig config;
  if (!HasRunFiles(folder)) return config;
  const auto parse = [&](const char* file, v1::RunConfig* into) {
    return parser.ParseFromString(
        WithCurrentNames(ReadWhole(folder / file).value_or("")), into);
  };
  const bool damaged = !parse(kRunFile, &config) || config.name().empty();
  // A file that was cut between two fields still parses.
  if (v1::RunConfig written; !config.has_study() &&
                             parse(kWrittenFile, &written) &&
                             written.has_study())
    *config.mutable_study() = written.study();
  if (damaged) config.mutable_study();
  MakePathsAbsolute(folder, &config);
  return config;
}

absl::StatusOr<v1::RunStatus> ReadRunMembers(const std::string& folder) {
  if (!HasRunFiles(folder)) {
    return absl::NotFoundError(absl::StrCat("there is no run in ", folder));
  }
  v1::RunStatus run = ReadOutcome(folder).value_or(v1::RunStatus());
  run.set_submitted_by(ReadSubmitter(folder));
  SetStudy(ParseRunFile(folder), &run);
  return run;
}

bool IsInQueue(const fs::path& folder) {
  const auto queue = ReadWhole(folder.parent_path() / kQueueFile);
  return absl::StrContains("\n" + queue.value_or("") + "\n",
                           "\n" + folder.filename().string() + "\n");
}

bool HasLeftQueue(const fs::path& folder) {
  std::error_code error;
  return ReadWhole(folder.parent_path() / kQueueFile).ok() &&
         fs::exists(folder / kSubmitTimeFile, error) &&
         fs::exists(folder / kMetricsFile, error) && !IsInQueue(folder);
}

std::vector<std::string> StartPaths(const v1::RunConfig& config) {
  std::vector<std::string> paths = {config.start().run(), config.start().file(),
                                    config.model().exported().path()};
  std::erase(paths, "");
  return paths;
}

bool StartsFrom(const v1::RunConfig& config, const std::string& folder) {
  return std::ranges::any_of(StartPaths(config), [&](const std::string& path) {
    return IsInside(path, folder);
  });
}

// A run needs its start until it ends, because it returns there if it loses its
// checkpoints.
absl::Status CheckNotNeeded(const fs::path& parent, const std::string& name,
                            bool may_be_queued) {
  std::error_code error;
  if (!fs::is_regular_file(parent / kQueueFile, error)) return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(const std::string queue,
                          ReadWhole(parent / kQueueFile));
  for (const absl::string_view line :
       absl::StrSplit(queue, '\n', absl::SkipEmpty())) {
    const std::string other(line);
    if (ReadOutcome(parent / other).ok()) continue;
    if (other == name) {
      if (may_be_queued) continue;
      return absl::FailedPreconditionError(absl::StrCat(
          "run ", name, " has not ended; stop it first with parley stop"));
    }
    const v1::RunConfig config = ParseRunFile(parent / other);
    if (StartsFrom(config, parent / name)) {
      return absl::FailedPreconditionError(
          absl::StrCat(config.has_study() ? "another run" : "run " + other,
                       " starts from the model of run ", name,
                       "; stop it or wait until it ends"));
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<RemovedRun> RemoveRun(const std::string& parent,
                                     const std::string& name) {
  if (!IsRunName(name)) {
    return absl::InvalidArgumentError(
        absl::StrCat("\"", Printable(name), "\" is not the name of a run"));
  }
  const fs::path folder = fs::path(parent) / name;
  if (!IsRunFolder(folder)) {
    return absl::NotFoundError(
        absl::StrCat("there is no run ", name, " in ", parent));
  }
  PARLEY_RETURN_IF_ERROR(CheckNotNeeded(parent, name));
  if (std::error_code error; !fs::exists(folder / kJournalFile, error) &&
                             !fs::exists(folder / kStatusFile, error) &&
                             !HasLeftQueue(folder)) {
    return absl::FailedPreconditionError(
        absl::StrCat(folder.string(),
                     " has a run file, but no results of a run; delete it "
                     "yourself"));
  }
  const Fence* const fence = Fence::Around(parent);
  const fs::path removed = fence != nullptr
                               ? fs::path(fence->NewPath())
                               : fs::path(parent) / (kRemovedPrefix + name);
  RemovedRun run = {.summary = SummaryOfRun(folder)};
  {
    // Deleting runs is the remedy for a full disk, so that is no obstacle.
    const auto lock = FolderLock::Take(folder);
    if (absl::IsFailedPrecondition(lock.status())) {
      return absl::FailedPreconditionError(absl::StrCat(
          "a coordinator is running in ", folder.string(), " (",
          lock.status().message(), "); stop it first with parley stop"));
    }
    if (!IsDiskFull(lock.status())) PARLEY_RETURN_IF_ERROR(lock.status());
    const absl::Status remembered = RememberRunNames(parent, {name});
    if (!IsDiskFull(remembered)) PARLEY_RETURN_IF_ERROR(remembered);
    PARLEY_RETURN_IF_ERROR(DeleteFolder(removed));
    if (std::rename(folder.c_str(), removed.c_str()) != 0) {
      return FileError("delete", folder);
    }
  }
  PARLEY_RETURN_IF_ERROR(SyncFolder(parent));
  run.bytes = SizeOfFiles(removed);
  PARLEY_RETURN_IF_ERROR(DeleteFolder(removed));
  PARLEY_RETURN_IF_ERROR(RememberRunNames(parent, {name}));  // There is space.
  return run;
}

absl::Status FinishRemovals(const std::string& parent) {
  PARLEY_ASSIGN_OR_RETURN(const auto names, ListFolderEntries(parent));
  for (const std::string& name : names) {
    if (!name.starts_with(kRemovedPrefix)) continue;
    PARLEY_RETURN_IF_ERROR(DeleteFolder(fs::path(parent) / name));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<v1::RunStatus>> EndedRuns(const std::string& parent,
                                                     size_t most) {
  PARLEY_ASSIGN_OR_RETURN(auto runs,
                          LatestOutcomes(parent, most, /*with_damaged=*/true));
  std::ranges::reverse(runs);
  for (v1::RunStatus& run : runs) {
    const v1::RunConfig config = ParseRunFile(run.folder());
    *run.mutable_tags() = config.tags();
    SetStudy(config, &run);
  }
  return runs;
}

absl::StatusOr<std::vector<std::string>> ExpiredRuns(const std::string& parent,
                                                     int64_t keep) {
  PARLEY_ASSIGN_OR_RETURN(
      const auto runs,
      LatestOutcomes(parent, std::numeric_limits<size_t>::max(),
                     /*with_damaged=*/false));
  std::vector<std::string> expired;
  int64_t trained = 0;
  int64_t described = 0;  // These finish without a round.
  int64_t unstarted = 0;
  for (const v1::RunStatus& run : runs) {
    int64_t& alike = run.round() > 0               ? trained
                     : run.state() == v1::FINISHED ? described
                                                   : unstarted;
    if (++alike > keep) expired.push_back(run.run());
  }
  return expired;
}

}  // namespace parley

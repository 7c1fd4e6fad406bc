#include "server/host/queue_folder.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/memory/memory.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/run_text.h"
#include "common/config/workload.h"
#include "common/features/rules/rules.h"
#include "common/files/file_io.h"
#include "common/files/output.h"
#include "common/setup/load.h"
#include "common/wire/peer_checkpoint.h"
#include "server/host/run_names.h"
#include "server/host/run_removal.h"
#include "server/host/run_times.h"
#include "server/run/run_files.h"
#include "server/store/movable_paths.h"
#include "server/store/recorded_run.h"
#include "server/store/run_store.h"

namespace parley {
namespace {

constexpr size_t kMaxName = 58;  // "-" and a number follow, 64 in all

bool HasStatus(const std::string& folder) {
  return access(absl::StrCat(folder, "/", kStatusFile).c_str(), F_OK) == 0;
}

// Also one that ended before it began.
bool SaysOver(const std::string& folder) {
  if (HasStatus(folder)) return true;
  const auto run = ReadRunOutline(folder);
  return run.ok() && run->ended.has_value();
}

// Writes what the coordinator of a run that is over had left to write when it
// died. The run is good without it: an error is that there is no room.
absl::Status CompleteEnd(const std::string& folder) {
  const auto run = ReadRunOutline(folder);
  const auto config = LoadRunFile(absl::StrCat(folder, "/", kRunFile));
  if (!run.ok() || !run->ended || !config.ok()) return absl::OkStatus();
  const absl::Status written =
      WriteEnd(*config, *run->ended, folder, ReadSubmitter(folder));
  if (IsDiskFull(written)) return written;
  if (!written.ok()) LogWarning(folder, ": ", written.message());
  return absl::OkStatus();
}

// Earlier releases did not remember the names that they gave out.
absl::Status RememberExistingRuns(const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(std::vector<std::string> names,
                          ListFolderEntries(path));
  std::erase_if(names, [&](const std::string& name) {
    return !IsRunName(name) ||
           access(absl::StrCat(path, "/", name, "/", kRunFile).c_str(), F_OK) !=
               0;
  });
  return RememberRunNames(path, names);
}

}  // namespace

std::string ReadSubmitter(const std::string& folder) {
  const auto text = ReadWhole(absl::StrCat(folder, "/", kSubmitterFile));
  if (text.ok()) return std::string(absl::StripSuffix(*text, "\n"));
  if (!absl::IsNotFound(text.status())) {
    LogWarning("cannot read who submitted a run: ", text.status().message());
  }
  return "";
}

absl::StatusOr<v1::RunConfig> LoadQueuedRun(const std::string& folder) {
  PARLEY_ASSIGN_OR_RETURN(v1::RunConfig config,
                          LoadRunFile(absl::StrCat(folder, "/", kRunFile)));
  const v1::RunConfig parsed = ParseRunFile(folder);
  if (parsed.name().empty())
    return absl::DataLossError("its run.textproto is incomplete");
  if (config.name() != std::filesystem::path(folder).filename().string()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "its run.textproto belongs to a different run, ", config.name()));
  }
  if (!config.has_study() && parsed.has_study()) {
    return absl::DataLossError(
        "its run.textproto lacks the study that written.textproto has");
  }
  return config;
}

absl::StatusOr<std::unique_ptr<QueueFolder>> QueueFolder::Open(
    const std::string& path) {
  absl::StatusOr<std::unique_ptr<FolderLock>> lock = FolderLock::Take(path);
  if (absl::IsFailedPrecondition(lock.status())) {
    return absl::FailedPreconditionError(
        absl::StrCat("another coordinator is using the queue in ", path, " (",
                     lock.status().message(), ")"));
  }
  PARLEY_RETURN_IF_ERROR(lock.status());
  for (const absl::Status& status :
       {FinishRemovals(path), RememberExistingRuns(path)}) {
    if (!status.ok()) LogWarning(status.message());
  }
  return absl::WrapUnique(new QueueFolder(path, *std::move(lock)));
}

std::string QueueFolder::FolderOf(const std::string& run) const {
  return absl::StrCat(path_, "/", run);
}

absl::StatusOr<std::vector<v1::RunConfig>> QueueFolder::Unfinished() {
  const std::string path = FolderOf(kQueueFile);
  std::vector<v1::RunConfig> runs;
  unloadable_.clear();
  to_complete_.clear();
  std::error_code error;
  if (!std::filesystem::exists(path, error)) return runs;
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileReader::Open(path));
  PARLEY_ASSIGN_OR_RETURN(const std::string text, file->Read(0, file->size()));
  for (absl::string_view name : absl::StrSplit(text, '\n', absl::SkipEmpty())) {
    const std::string folder = FolderOf(std::string(name));
    if (absl::StrContains(name, '/')) {
      return file->Invalid(absl::StrCat("the file is damaged: \"", name,
                                        "\" is not a valid run folder name"));
    }
    if (access(folder.c_str(), F_OK) != 0 && errno == ENOENT) {
      LogWarning("dropping run ", Printable(name),
                 " from the queue, because its folder has been deleted");
      PARLEY_RETURN_IF_ERROR(RememberRunNames(path_, {std::string(name)}));
      continue;
    }
    if (SaysOver(folder)) {
      if (!HasStatus(folder)) to_complete_.emplace_back(name);
      continue;
    }
    absl::StatusOr<v1::RunConfig> config = LoadQueuedRun(folder);
    if (config.ok()) {
      runs.push_back(*std::move(config));
    } else {
      LogWarning("skipping ", folder, ": ", config.status().message(),
                 "; fix the folder and restart, or remove the run's line from ",
                 path);
      v1::RunStatus& status = unloadable_.emplace_back(
          ReadRunMembers(folder).value_or(v1::RunStatus()));
      status.set_run(std::string(name));
      status.set_folder(folder);
      status.set_state(v1::FAILED);
      status.set_detail(absl::StrCat(
          "it cannot be loaded: ", Printable(config.status().message(), 1000),
          "; correct that file and restart the coordinator, or use parley rm"));
    }
  }
  return runs;
}

absl::Status QueueFolder::CompleteEnds() {
  while (!to_complete_.empty()) {
    PARLEY_RETURN_IF_ERROR(CompleteEnd(FolderOf(to_complete_.back())));
    to_complete_.pop_back();
  }
  return absl::OkStatus();
}

bool QueueFolder::IsOver(const std::string& run) const {
  const std::string folder = FolderOf(run);
  return access(folder.c_str(), F_OK) != 0 || SaysOver(folder) ||
         HasLeftQueue(folder);
}

absl::Status QueueFolder::Add(WrittenRun* run,
                              const std::string& submitted_by) const {
  const std::string submitted = run->config.name();
  if (submitted.size() > kMaxName) {
    return absl::InvalidArgumentError(absl::StrCat(
        "name is \"", submitted, "\": must have at most ", kMaxName,
        " characters, because the queue appends a number"));
  }
  PARLEY_ASSIGN_OR_RETURN(const std::string folder,
                          MakeNextRunFolder(path_, submitted));
  const std::string name = std::filesystem::path(folder).filename().string();
  if (!IsRunName(name)) {
    Drop(name);
    return absl::InvalidArgumentError(
        absl::StrCat("name is \"", submitted,
                     "\": too long for the next number, as in ", name));
  }
  run->written.set_name(name);
  run->config.set_name(name);
  absl::Status status =
      WriteSubmitTime(folder, absl::ToUnixSeconds(absl::Now()));
  if (status.ok() && !submitted_by.empty()) {
    status = ReplaceFile(absl::StrCat(folder, "/", kSubmitterFile),
                         absl::StrCat(submitted_by, "\n"));
  }
  if (status.ok()) {
    status = ReplaceFile(
        absl::StrCat(folder, "/", kWrittenFile),
        ChangeRunText(run->text, WithMovablePaths(run->written, folder)));
  }
  if (status.ok()) {
    status = ReplaceFile(absl::StrCat(folder, "/", kRunFile),
                         PrintStoredRun(run->config, folder));
  }
  if (status.ok()) status = RememberRunNames(path_, {name});
  if (!status.ok()) Drop(name);
  return status;
}

absl::StatusOr<v1::RunConfig> QueueFolder::Reopen(
    const std::string& run) const {
  const std::string folder = FolderOf(run);
  PARLEY_ASSIGN_OR_RETURN(v1::RunConfig config, LoadQueuedRun(folder));
  // A run from a backup may have spent more privacy than its journal shows.
  if (!config.has_gossip() &&
      (config.privacy().has_dp() ||
       WorkloadOf(config).answers != Workload::Answers::kUpdates)) {
    return absl::FailedPreconditionError(absl::StrCat(
        "a queue resumes only training runs without privacy.dp, and gossip "
        "runs; "
        "submit this one again, or start from its model with --set start.run=",
        folder));
  }
  const auto outline = ReadRunOutline(folder);
  if (!outline.ok() || (config.has_gossip() && !outline->membership)) {
    return absl::FailedPreconditionError(absl::StrCat(
        "run ", run, " ended before it began; submit its run file again"));
  }
  if (config.has_gossip() && !AnyKeepsCheckpoints(*outline->membership)) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the peers of run ", run,
        " kept no checkpoints, for which they need Parley 0.6 and a folder"));
  }
  PARLEY_RETURN_IF_ERROR(
      RunStore::Open({.folder = folder, .config = config, .resume = true})
          .status());
  // A crash at the run's end may have left it.
  RemoveFile(absl::StrCat(folder, "/", kStopFile)).IgnoreError();
  return config;
}

std::string QueueFolder::SubmitterOf(const std::string& run) const {
  return ReadSubmitter(FolderOf(run));
}

void QueueFolder::Drop(const std::string& run) const {
  const std::string folder = FolderOf(run);
  for (const char* file :
       {kRunFile, kWrittenFile, kSubmitterFile, kSubmitTimeFile}) {
    unlink(absl::StrCat(folder, "/", file).c_str());
  }
  rmdir(folder.c_str());
}

absl::Status QueueFolder::Save(const std::vector<std::string>& runs) const {
  std::string text;
  for (const v1::RunStatus& status : unloadable_) {
    if (std::ranges::count(runs, status.run()) == 0 && !IsOver(status.run()))
      absl::StrAppend(&text, status.run(), "\n");
  }
  for (const auto* names : {&to_complete_, &runs}) {
    for (const std::string& run : *names) absl::StrAppend(&text, run, "\n");
  }
  const std::string path = FolderOf(kQueueFile);
  const auto file = FileReader::Open(path);
  if (file.ok() && (*file)->size() == text.size()) {
    const auto before = (*file)->Read(0, text.size());
    if (before.ok() && *before == text) return absl::OkStatus();
  }
  return ReplaceFile(path, text);
}

absl::Status QueueFolder::WriteEnd(const v1::RunStatus& status) const {
  return ReplaceFile(absl::StrCat(FolderOf(status.run()), "/", kStatusFile),
                     StatusJson(status));
}

}  // namespace parley

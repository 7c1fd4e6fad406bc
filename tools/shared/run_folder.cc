#include "tools/shared/run_folder.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <tuple>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/map_lookup.h"
#include "common/base/status_macros.h"
#include "common/config/defaults.h"
#include "common/config/goals.h"
#include "common/config/privacy_text.h"
#include "common/files/file_io.h"
#include "common/files/output.h"
#include "common/files/private_file.h"
#include "common/model/shared_loss.h"
#include "common/report/metrics_log.h"
#include "common/report/run_warnings.h"
#include "common/setup/load.h"
#include "common/wire/warnings.h"
#include "server/host/queue_folder.h"
#include "server/host/run_removal.h"
#include "server/run/run_files.h"
#include "server/store/recorded_run.h"
#include "server/store/run_store.h"
#include "tools/shared/progress.h"

namespace parley {
namespace {

namespace fs = std::filesystem;

// A coordinator that has written its last word may still be saying goodbye.
std::string StateOf(const std::string& folder, const RecordedRun& run) {
  if (run.ended.has_value()) return absl::AsciiStrToLower(run.ended->state());
  return IsRunning(folder) ? "running" : "interrupted";
}

absl::Time ModifiedAt(const std::string& path) {
  struct stat info;
  if (stat(path.c_str(), &info) != 0) return absl::UnixEpoch();
  return absl::TimeFromTimespec(info.st_mtim);
}

// Describes a run of which no journal records anything. Returns nothing if the
// folder holds no such run, or if its journal is damaged.
std::optional<RunSummary> UnrecordedRun(const std::string& folder) {
  const absl::StatusOr<RunOutline> outline = ReadRunOutline(folder);
  if (outline.ok()
          ? outline->opened ||
                outline->health.damaged_bytes + outline->health.torn_bytes > 0
          : !absl::IsNotFound(outline.status())) {
    return std::nullopt;
  }
  RunSummary run;
  run.folder = folder;
  run.started = ModifiedAt(absl::StrCat(folder, "/", kRunFile));
  if (const auto status = ReadFinalStatus(folder); status.ok()) {
    if (status->round() > 0 && outline.ok()) return std::nullopt;
    run.run = status->run();
    run.rounds = CommittedRounds(*status);
    run.state = absl::AsciiStrToLower(v1::RunState_Name(status->state()));
    run.reason = status->detail();
    run.planned = status->rounds();
    if (status->has_loss()) run.loss = status->loss();
    if (status->has_accuracy()) run.accuracy = status->accuracy();
    if (status->has_epsilon()) run.epsilon = status->epsilon();
    run.measures = MeasuresOf(*status);
    run.tags.assign(status->tags().begin(), status->tags().end());
  } else if (!outline.ok()) {
    return std::nullopt;
  } else if (!FolderLock::Holder(folder).empty()) {
    run.state = "running";
  } else {
    run.state = "failed";
    run.reason = "the run never started";
  }
  return run;
}

// Like ReadRunSummary, but also for runs that have not started.
absl::StatusOr<RunSummary> SummarizeFolder(const std::string& folder) {
  absl::StatusOr<RunSummary> run = ReadRunSummary(folder);
  if (!run.ok()) {
    if (auto unrecorded = UnrecordedRun(folder)) return *std::move(unrecorded);
  }
  const bool waits =
      run.ok() ? run->state == "interrupted" : absl::IsNotFound(run.status());
  if (waits && !run.ok() && HasLeftQueue(folder))
    return absl::DataLossError("its journal and its status.json are missing");
  if (!waits || !IsInQueue(folder)) return run;
  // Its queue has yet to start or resume it.
  const auto config = LoadQueuedRun(folder);
  if (!config.ok()) return absl::DataLossError(config.status().message());
  if (run.ok()) return run;
  if (const absl::Status status = ReadFinalStatus(folder).status();
      !absl::IsNotFound(status) && !status.ok())
    return status;
  RunSummary queued;
  queued.folder = folder;
  queued.run = config->name();
  queued.tags.assign(config->tags().begin(), config->tags().end());
  queued.state = "queued";
  queued.planned = config->stop().rounds();
  queued.started = ModifiedAt(absl::StrCat(folder, "/", kRunFile));
  return queued;
}

}  // namespace

absl::Status MakeEmptyFolder(const std::string& folder) {
  std::error_code error;
  if (!fs::is_empty(folder, error) && !error) {
    return absl::AlreadyExistsError(absl::StrCat(
        folder,
        " is not empty; choose another folder with --dir, or omit the flag"));
  }
  PARLEY_RETURN_IF_ERROR(MakePrivateFolder(folder));
  return CheckOutputFolder(folder);
}

absl::StatusOr<v1::RunStatus> ReadFinalStatus(const std::string& folder) {
  const std::string path = absl::StrCat(folder, "/", kStatusFile);
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileReader::Open(path));
  PARLEY_ASSIGN_OR_RETURN(const std::string text, file->Read(0, file->size()));
  absl::StatusOr<v1::RunStatus> status = ReadStatusJson(text);
  if (!status.ok()) return file->Invalid(status.status().message());
  return status;
}

bool IsRunning(const std::string& folder) {
  // A coordinator has the lock before it writes its address: without one nobody
  // is asked for a lock, who might just be starting.
  const std::string address = absl::StrCat(folder, "/", kAddressFile);
  return access(address.c_str(), F_OK) == 0 &&
         !FolderLock::Holder(folder).empty();
}

absl::StatusOr<RecordedRun> ReadRunInFolder(const std::string& folder) {
  absl::StatusOr<RecordedRun> recorded = ReadRunWithoutRounds(folder);
  if (!absl::IsNotFound(recorded.status())) return recorded;
  const auto status = ReadFinalStatus(folder);
  if (!status.ok()) return recorded;
  // A simulation that has diverged has failed after its last round.
  if (status->state() != v1::FINISHED &&
      status->cause().code() != v1::Cause::DIVERGED)
    return recorded;
  const auto file = ReadWrittenRun(absl::StrCat(folder, "/", kRunFile));
  if (!file.ok() || !file->written.has_gossip()) return recorded;
  RecordedRun run;
  run.opened.set_run(status->run());
  *run.opened.mutable_config() = file->written;
  FillDefaults(run.opened.mutable_config());
  run.ended.emplace().set_state(v1::RunState_Name(status->state()));
  run.ended->set_reason(status->detail());
  return run;
}

absl::StatusOr<RunSummary> ReadRunSummary(const std::string& folder) {
  PARLEY_ASSIGN_OR_RETURN(const RecordedRun recorded, ReadRunInFolder(folder));
  RunSummary run;
  run.folder = folder;
  run.run = recorded.opened.run();
  run.state = StateOf(folder, recorded);
  if (recorded.ended.has_value()) run.reason = recorded.ended->reason();
  const v1::RunConfig& config = recorded.opened.config();
  run.tags.assign(config.tags().begin(), config.tags().end());
  run.planned = config.stop().rounds();
  run.started = ModifiedAt(absl::StrCat(folder, "/", kRunFile));
  run.rounds = recorded.committed_rounds;
  RunWarnings warnings(config);
  const absl::Status read = ForEachRound(
      absl::StrCat(folder, "/", kMetricsFile), [&](const RoundReport& report) {
        warnings.Add(report);
        // A loss that is not finite is not in the file; the accuracy may be.
        if (const EvaluationReport& quality = report.quality();
            !quality.empty()) {
          run.loss = quality.loss;
          run.accuracy = quality.accuracy;
          run.measures = quality.measures;
        } else if (NeedsFinalLoss(config) && run.held_out.empty()) {
          run.loss = FindValue(report.metrics, kFinalLoss);
        }
        if (!report.held_out.empty()) run.held_out = report.held_out;
        // Of those the journal has no rounds.
        if (config.has_gossip()) run.rounds = report.round;
        run.epsilon = report.epsilon;
        run.seconds = report.elapsed_seconds;
        run.bytes_up += report.bytes_up;
        run.bytes_down += report.bytes_down;
      });
  if (!read.ok() && !absl::IsNotFound(read)) return read;
  if (read.ok()) {
    // The status of a run that has ended also has those about its data.
    const auto status = ReadStatusJson(
        ReadWhole(absl::StrCat(folder, "/", kStatusFile)).value_or(""));
    run.warnings = status.ok() && !status->warnings().empty()
                       ? WarningsIn(status->warnings())
                       : warnings.Get();
    run.advice = warnings.loop().Advice();
    if (const BestRound* best = warnings.chosen()) {
      run.chosen = ToText(*best);
      run.loss = warnings.scores().loss;
      run.accuracy = warnings.scores().accuracy;
      run.measures = warnings.scores().measures;
    }
    if (run.epsilon && !NotCovered(config).empty()) {
      run.warnings.push_back(PublicWarning("not_covered", "privacy.dp",
                                           "the epsilon does not cover ",
                                           NotCovered(config)));
    }
  }
  std::error_code error;
  const fs::directory_iterator end;
  for (fs::directory_iterator it(folder, error); !error && it != end;
       it.increment(error)) {
    std::error_code ignored;
    if (it->is_regular_file(ignored)) run.size += it->file_size(ignored);
  }
  return run;
}

absl::StatusOr<std::vector<RunSummary>> ListRuns(const std::string& parent) {
  std::error_code error;
  std::vector<RunSummary> runs;
  const fs::directory_iterator end;
  for (fs::directory_iterator it(parent, error); !error && it != end;
       it.increment(error)) {
    const std::string folder = it->path().string();
    std::error_code ignored;
    if (!it->is_directory(ignored) ||
        it->path().filename().string().starts_with(kRemovedPrefix)) {
      continue;
    }
    absl::StatusOr<RunSummary> run = SummarizeFolder(folder);
    if (run.ok()) {
      runs.push_back(*std::move(run));
    } else if (!absl::IsNotFound(run.status())) {
      RunSummary& damaged = runs.emplace_back();
      damaged.folder = folder;
      damaged.state = "damaged";
      damaged.reason = std::string(run.status().message());
    }
  }
  if (error) {
    return absl::ErrnoToStatus(error.value(),
                               absl::StrCat("cannot read ", parent));
  }
  std::sort(
      runs.begin(), runs.end(), [](const RunSummary& a, const RunSummary& b) {
        return std::tie(a.started, a.folder) < std::tie(b.started, b.folder);
      });
  return runs;
}

Json ToJson(const RunSummary& run) {
  Json json = Json::Object();
  json.Set("folder", run.folder)
      .Set("run", run.run)
      .Set("tags", Json::Array(run.tags))
      .Set("state", run.state)
      .Set("reason", run.reason)
      .Set("rounds", run.rounds)
      .Set("planned", run.planned)
      .Set("loss", run.loss)
      .Set("accuracy", run.accuracy)
      .Set("seconds", run.seconds)
      .Set("bytes_up", run.bytes_up)
      .Set("bytes_down", run.bytes_down)
      .Set("started", absl::FormatTime(absl::RFC3339_sec, run.started,
                                       absl::UTCTimeZone()))
      .Set("size", run.size);
  if (run.epsilon) json.Set("epsilon", *run.epsilon);
  for (const auto& [name, value] : run.measures) {
    if (name.ends_with(kNoiseSuffix)) json.Set(name, value);
  }
  if (!run.advice.empty()) json.Set("advice", run.advice);
  if (!run.warnings.empty()) {
    json.Set("warnings", WarningsToJson(run.warnings));
  }
  return json;
}

std::string LastLines(const std::string& path, int count) {
  constexpr std::streamoff kMost = 16 << 10;
  std::ifstream file(path, std::ios::binary | std::ios::ate);
  if (!file) return "";
  const std::streamoff size = file.tellg();
  const std::streamoff begin = std::max<std::streamoff>(size - kMost, 0);
  std::string text(size - begin, '\0');
  file.seekg(begin);
  file.read(text.data(), static_cast<std::streamsize>(text.size()));
  size_t from = text.size();
  if (absl::EndsWith(text, "\n")) --from;
  while (count-- > 0 && from > 0 && from != std::string::npos) {
    from = text.rfind('\n', from - 1);
  }
  return from == std::string::npos || from == 0 ? text : text.substr(from + 1);
}

}  // namespace parley

#include "server/host/run_file_reader.h"

#include <algorithm>
#include <filesystem>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/memory/memory.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/goals.h"
#include "common/files/safetensors.h"
#include "common/report/html_report.h"
#include "common/report/metrics_log.h"
#include "common/report/site_report.h"
#include "common/setup/load.h"
#include "server/assembly/installed_app.h"
#include "server/host/folder_archive.h"
#include "server/observers/best_model.h"
#include "server/rendezvous/start_file.h"
#include "server/round/personal_start.h"
#include "server/run/run_files.h"
#include "server/run/run_log.h"
#include "server/store/run_store.h"

namespace parley {
namespace {

struct Form {
  const char* name;
  bool grows;          // else it is replaced
  bool stays = false;  // neither
};

absl::StatusOr<Form> FormOf(v1::RunFile file) {
  switch (file) {
    case v1::RUN_FILE_METRICS:
      return Form{kMetricsFile, true};
    case v1::RUN_FILE_MODEL:
      return Form{kModelFile, false};
    case v1::RUN_FILE_BEST_MODEL:
      return Form{kBestFile, false};
    case v1::RUN_FILE_CONFIG:
      return Form{kRunFile, false};
    case v1::RUN_FILE_LOG:
      return Form{kLogFile, true};
    case v1::RUN_FILE_REPORT:
      return Form{kReportFile, false};
    case v1::RUN_FILE_SITE_RESULTS:
      return Form{kReportFile, false, true};
    case v1::RUN_FILE_EXPORTED:
      return Form{kExportedFile, false, true};
    case v1::RUN_FILE_START:
      return Form{kGossipStartFile, false, true};
    case v1::RUN_FILE_APP:
      return Form{kAppFolder, false};
    case v1::RUN_FILE_FINAL_MODEL:
      return Form{kModelFile, false, true};
    default:
      return absl::InvalidArgumentError(absl::StrCat(
          "the requested kind of file (number ", static_cast<int>(file),
          ") is unknown to this coordinator"));
  }
}

bool IsThere(const std::string& folder, const char* file) {
  std::error_code error;
  return std::filesystem::exists(absl::StrCat(folder, "/", file), error);
}

// Whether the run has ended with the model that is in its folder: one that was
// taken up again may have failed without.
bool EndedWithModel(const std::string& folder) {
  const auto file =
      FileReader::Open(absl::StrCat(folder, "/", kStatusFile), false);
  if (!file.ok()) return false;
  const auto text = (*file)->Read(0, (*file)->size());
  if (!text.ok()) return false;
  const auto status = ReadStatusJson(*text);
  // The file of a diverged run says that it is no result.
  return status.ok() && (status->state() != v1::FAILED ||
                         status->cause().code() == v1::Cause::DIVERGED);
}

// When the run's first model comes.
std::string FirstModel(const v1::RunConfig& config) {
  const int64_t every = config.checkpoints().every();
  if (every == 0)
    return "the model is written when the run ends, because checkpoints.every "
           "is 0";
  return absl::StrCat(
      "the first checkpoint is written after round ", every,
      " (checkpoints.every), after a minute of rounds, or when the run ends");
}

std::string FirstBest(const v1::RunConfig& config, bool over) {
  const v1::Evaluation& evaluation = config.evaluation();
  if (config.checkpoints().has_best() && !config.checkpoints().best()) {
    return "no best model is kept, because checkpoints.best is false";
  }
  if (!EvaluatesCentrally(config) && !evaluation.held_out()) {
    return "no best model is kept, because the run has no evaluation";
  }
  if (over) {
    return absl::StrCat(
        "no best model was chosen: either the run ended before its first "
        "evaluation, or the model has over 64 MiB and the "
        "run file lacks checkpoints { best: true }, or ",
        kNoRanking);
  }
  return absl::StrCat(
      "the file is written after the first evaluated round (evaluation.every "
      "is ",
      evaluation.every(),
      "); for a model over 64 MiB, it is written only if the run file has ",
      "checkpoints { best: true }");
}

std::string WhyNoGossipModel(const v1::RunConfig& config, bool best,
                             bool over) {
  if (config.gossip().has_clipped_gossip()) {
    return "with clipped_gossip, each peer keeps its own model";
  }
  if (best && !ChoosesBest(config)) {
    return "a gossip run keeps a best model only if its file sets "
           "checkpoints.best, best_by or stop.patience";
  }
  if (!config.gossip().send_result()) {
    return "the result of a gossip run stays in its sites' folders, because "
           "gossip.send_result is off";
  }
  return over ? "no peer has sent it; if the run was cut short, resume it"
              : "a peer sends it when the run finishes or is stopped";
}

// What there is instead of a file that is not there, and when it comes.
std::string WhyMissing(const std::string& folder, v1::RunFile file) {
  if (!IsThere(folder, kJournalFile)) {
    return IsThere(folder, kStatusFile)
               ? "the run was stopped or failed before training began"
               : "the run has not started yet";
  }
  const bool over = IsThere(folder, kStatusFile);
  const auto config = LoadRunFile(absl::StrCat(folder, "/", kRunFile));
  const bool gossip = config.ok() && config->has_gossip();
  switch (file) {
    case v1::RUN_FILE_METRICS:
      return over ? "the run ended before completing its first round"
                  : "the first line is written when round 1 completes";
    case v1::RUN_FILE_MODEL:
      if (IsThere(folder, kAppFolder))
        return "a Flower app saves its own files; export them to a .tar file";
      if (gossip) return WhyNoGossipModel(*config, /*best=*/false, over);
      if (over) return "the run ended before completing its first round";
      return config.ok() ? FirstModel(*config)
                         : "the model is written with the first checkpoint";
    case v1::RUN_FILE_BEST_MODEL:
      if (gossip) return WhyNoGossipModel(*config, /*best=*/true, over);
      return config.ok()
                 ? FirstBest(*config, over)
                 : "the file is written after the first evaluated round";
    case v1::RUN_FILE_REPORT:
      return "the report is written when the run ends";
    case v1::RUN_FILE_EXPORTED:
      return "the run does not use an exported model";
    case v1::RUN_FILE_START:
      return "only a gossip run with start.file has this file";
    default:
      return "the run's coordinator did not write this file";
  }
}

}  // namespace

absl::StatusOr<std::unique_ptr<RunFileReader>> RunFileReader::Open(
    const std::string& folder, v1::RunFile file, uint64_t offset,
    const std::string& site) {
  PARLEY_ASSIGN_OR_RETURN(Form form, FormOf(file));
  if (file == v1::RUN_FILE_START && IsThere(folder, kPersonalStartFile)) {
    form.name = kPersonalStartFile;
  }
  if (file == v1::RUN_FILE_FINAL_MODEL && IsThere(folder, kBestFile)) {
    PARLEY_ASSIGN_OR_RETURN(const WrittenRun run, ReadWrittenRun(absl::StrCat(
                                                      folder, "/", kRunFile)));
    if (ChoosesBest(run.written)) form.name = kBestFile;
  }
  if (offset > 0 && !form.grows && !form.stays) {
    return absl::InvalidArgumentError(
        absl::StrCat(form.name,
                     " can change at any time, so it must be downloaded whole, "
                     "from offset 0"));
  }
  if (!IsThere(folder, kRunFile)) {
    return absl::NotFoundError(absl::StrCat("there is no run in ", folder));
  }
  auto opened = absl::WrapUnique(new RunFileReader);
  if (file == v1::RUN_FILE_APP) {
    PARLEY_RETURN_IF_ERROR(opened->OpenArchive(folder));
    return opened;
  }
  absl::Status status =
      file == v1::RUN_FILE_MODEL
          ? opened->OpenModel(folder)
          : opened->OpenPlain(absl::StrCat(folder, "/", form.name), form.grows,
                              offset);
  if (absl::IsNotFound(status) &&
      (file == v1::RUN_FILE_REPORT || file == v1::RUN_FILE_SITE_RESULTS)) {
    const absl::StatusOr<std::string> page = MakeUnstoredReport(folder);
    opened->head_ = page.value_or("");
    status = page.status();
  }
  if (status.ok() && file == v1::RUN_FILE_SITE_RESULTS) {
    if (opened->plain_) {
      PARLEY_ASSIGN_OR_RETURN(opened->head_,
                              opened->plain_->Read(0, opened->end_));
    }
    PARLEY_ASSIGN_OR_RETURN(const Json data, DataOfReport(opened->head_));
    opened->head_ =
        ReportForSites(site.empty() ? data : WithoutOtherSites(data, site))
            .ToString();
    opened->head_sent_ = offset;
    opened->at_ = opened->end_ = 0;  // Nothing of the file itself is sent.
  }
  if (status.ok()) return opened;
  if (!absl::IsNotFound(status)) return status;
  return absl::NotFoundError(absl::StrCat("there is no ", form.name, " in ",
                                          folder, ": ",
                                          WhyMissing(folder, file)));
}

absl::Status RunFileReader::OpenPlain(const std::string& path, bool grows,
                                      uint64_t offset) {
  PARLEY_ASSIGN_OR_RETURN(plain_,
                          FileReader::Open(path, /*follow_link=*/false));
  end_ = plain_->size();
  if (grows) {
    PARLEY_ASSIGN_OR_RETURN(end_, plain_->EndOfLastLine());
  }
  at_ = offset;
  if (at_ <= end_) return absl::OkStatus();
  return absl::OutOfRangeError(
      absl::StrCat(path, " became shorter while it was being read (it has ",
                   end_, " bytes, but reading was to continue at byte ", offset,
                   "); read it again from the beginning"));
}

absl::Status RunFileReader::OpenCheckpoint(const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(auto file,
                          FileReader::Open(path, /*follow_link=*/false));
  PARLEY_ASSIGN_OR_RETURN(checkpoint_, CheckpointReader::Open(std::move(file)));
  PARLEY_ASSIGN_OR_RETURN(at_, checkpoint_->FindWhole(kModelSection));
  const ParameterSpec& spec = checkpoint_->spec();
  end_ = at_ + spec.elements() * SizeOf(spec.dtype());
  PARLEY_ASSIGN_OR_RETURN(
      head_,
      SafetensorsHead(
          spec, {{kRoundNote, absl::StrCat(checkpoint_->head().round())}}));
  return absl::OkStatus();
}

absl::Status RunFileReader::OpenModel(const std::string& folder) {
  const std::string model = absl::StrCat(folder, "/", kModelFile);
  if (EndedWithModel(folder)) {
    const absl::Status opened = OpenPlain(model, false, 0);
    if (!absl::IsNotFound(opened)) return opened;
  }
  absl::Status damaged;  // the latest checkpoint
  for (bool gone = true; std::exchange(gone, false);) {
    for (const std::string& path : ListCheckpoints(folder)) {
      const absl::Status opened = OpenCheckpoint(path);
      if (opened.ok()) return opened;
      if (absl::IsNotFound(opened)) {
        gone = true;  // a later one took its place meanwhile
      } else {
        damaged.Update(opened);
      }
    }
  }
  const absl::Status opened = OpenPlain(model, false, 0);
  return absl::IsNotFound(opened) && !damaged.ok() ? damaged : opened;
}

absl::Status RunFileReader::OpenArchive(const std::string& folder) {
  if (!IsThere(folder, kAppFolder))
    return absl::NotFoundError("no submitted Flower app has run in " + folder);
  archived_ = absl::StrCat(folder, "/", kAppFolder);
  PARLEY_ASSIGN_OR_RETURN(members_, ListFilesBelow(archived_));
  std::ranges::reverse(members_);
  if (!members_.empty()) return absl::OkStatus();
  return absl::NotFoundError(
      "the app has saved no file in its working folder, " + archived_);
}

absl::Status RunFileReader::OpenNextMember() {
  head_.assign(-end_ % kTarBlock, '\0');
  head_sent_ = 0;
  while (!members_.empty()) {
    const std::string name = std::move(members_.back());
    members_.pop_back();
    const std::string path = absl::StrCat(archived_, "/", name);
    if (std::error_code error; std::filesystem::is_symlink(path, error)) {
      head_ += TarHeader(name, 0, std::filesystem::read_symlink(path, error));
      continue;
    }
    absl::Status opened = OpenPlain(path, false, 0);
    if (absl::IsNotFound(opened)) continue;  // A running app has deleted it.
    head_ += TarHeader(name, end_);
    return opened;
  }
  archived_.clear();
  head_.append(2 * kTarBlock, '\0');
  return absl::OkStatus();
}

absl::StatusOr<std::string> RunFileReader::Next() {
  if (!archived_.empty() && head_sent_ == head_.size() && at_ == end_)
    PARLEY_RETURN_IF_ERROR(OpenNextMember());
  if (head_sent_ < head_.size()) {
    std::string piece = head_.substr(head_sent_, kPiece);
    head_sent_ += piece.size();
    return piece;
  }
  if (at_ == end_) return "";
  const FileReader& file = plain_ ? *plain_ : checkpoint_->file();
  PARLEY_ASSIGN_OR_RETURN(std::string piece,
                          file.Read(at_, std::min(kPiece, end_ - at_)));
  at_ += piece.size();
  return piece;
}

}  // namespace parley

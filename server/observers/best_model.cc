#include "server/observers/best_model.h"

#include <unistd.h>

#include <cerrno>
#include <cmath>
#include <optional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "common/base/json.h"
#include "common/base/map_lookup.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/report/metrics_log.h"

namespace parley {
namespace {

// Without a word in the run file. It is written whenever a round is better.
constexpr int64_t kMostBytes = 64 << 20;

// Returns the keys of the notes that hold measures, by the measures' names.
std::map<std::string, std::string> NoteKeys(const MeasureKind* by) {
  std::map<std::string, std::string> keys;
  for (const MeasureKind& kind : MeasureKinds()) {
    keys[kind.name] = absl::StrCat(kMeasureNotes, kind.name);
  }
  // A custom metric must not replace another note, such as the round.
  if (by != nullptr) {
    keys.try_emplace(by->name,
                     absl::StrCat(kMeasureNotes, "metric_", by->name));
  }
  return keys;
}

// Nothing where it is no such file, or only the beginning of one.
std::optional<BestRound> ReadBest(const std::string& path,
                                  const MeasureKind* by) {
  if (!OpenSafetensors(path).ok()) return std::nullopt;
  const absl::StatusOr<FileNotes> notes = ReadFileNotes(path);
  if (!notes.ok()) return std::nullopt;
  const auto round = notes->find(kRoundNote);
  BestRound best;
  if (round == notes->end() || !absl::SimpleAtoi(round->second, &best.round)) {
    return std::nullopt;
  }
  for (const auto& [name, key] : NoteKeys(by)) {
    const auto note = notes->find(key);
    double number;
    if (note != notes->end() && absl::SimpleAtod(note->second, &number) &&
        std::isfinite(number)) {
      best.found[name] = number;
    }
  }
  return best;
}

}  // namespace

bool KeepsBest(const v1::RunConfig& config, const ParameterSpec& spec) {
  // Not filled in with the other defaults, as limits.unfit_seconds is not.
  return ChoosesBest(config) ||
         (!config.checkpoints().has_best() &&
          spec.elements() * SizeOf(spec.dtype()) <= kMostBytes);
}

BestModel::BestModel(const v1::RunConfig& config, const std::string& folder,
                     int64_t committed, FileNotes notes)
    : path_(absl::StrCat(folder, "/", kBestFile)),
      before_(absl::StrCat(folder, "/", kBestBeforeFile)),
      notes_(std::move(notes)),
      ranking_(config) {
  for (const std::string& path : {path_, before_}) {
    const std::optional<BestRound> best = ReadBest(path, ranking_.best().by);
    // A later round is run again, and may come out otherwise.
    if (!best || best->round > committed) continue;
    std::optional<RoundReport> its_report;
    // Without the metrics, the file's own numbers are all there is to compare.
    ForEachRound(absl::StrCat(folder, "/", kMetricsFile),
                 [&](const RoundReport& report) {
                   if (report.round <= committed) ranking_.Add(report);
                   if (report.round == best->round) its_report = report;
                 })
        .IgnoreError();
    if (ranking_.best().round != best->round) {
      ranking_ = RoundRanking(config);
      ranking_.Resume(*best, its_report ? &*its_report : nullptr);
    }
    // Where it cannot, it stays for the next start.
    kept_before_ = path == before_ && !RenameFile(before_, path_).ok();
    return;
  }
}

absl::Status BestModel::Write(const BestRound& best, const ParameterSpec& spec,
                              const ParameterVector& model) {
  if (!kept_before_) {
    RemoveFile(before_).IgnoreError();
    // A file system without links has none for a moment.
    if (link(path_.c_str(), before_.c_str()) != 0 && errno != ENOENT &&
        rename(path_.c_str(), before_.c_str()) != 0) {
      return FileError("rename", path_);
    }
    kept_before_ = true;
  }
  FileNotes notes = notes_;
  notes[kRoundNote] = absl::StrCat(best.round);
  notes[kBestNote] = "true";
  // As JSON has them, so that they read back as they were.
  for (const auto& [name, key] : NoteKeys(best.by)) {
    if (const std::optional<double> value = FindValue(best.found, name)) {
      notes[key] = Json(*value).ToString();
    }
  }
  synced_ = false;
  return WriteSafetensors(path_, spec, model, notes, /*durable=*/false);
}

absl::Status BestModel::Sync() {
  if (synced_) return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileAppender::Open(path_));
  PARLEY_RETURN_IF_ERROR(file->Sync());
  synced_ = true;
  return absl::OkStatus();
}

void BestModel::Settle() {
  RemoveFile(before_).IgnoreError();
  kept_before_ = false;
}

}  // namespace parley

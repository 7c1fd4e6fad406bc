#include "server/observers/best_model.h"

#include <unistd.h>

#include <cerrno>
#include <cmath>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/json.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/report/evaluations.h"

namespace parley {
namespace {

// Without a word in the run file. It is written whenever a round is better.
constexpr int64_t kMostBytes = 64 << 20;

// Null: the round does not have it.
const double* Find(const BestRound& round, const char* name) {
  const auto it = round.found.find(name);
  return it == round.found.end() ? nullptr : &it->second;
}

// The measures that rank rounds; each breaks the ties of those before it. The
// loss leads by default because accuracy hardly moves if a class is rare.
std::vector<const MeasureKind*> RankingMeasures(const MeasureKind* by) {
  std::vector<const MeasureKind*> kinds;
  if (by != nullptr) kinds.push_back(by);
  for (const absl::string_view name :
       {"loss", "brier", "auc", "average_precision", "balanced_accuracy", "f1",
        "accuracy", "rmse", "r2", "mae"}) {
    for (const MeasureKind& kind : MeasureKinds()) {
      if (name == kind.name) kinds.push_back(&kind);
    }
  }
  return kinds;
}

bool IsBetter(const BestRound& a, const BestRound& than) {
  bool measured = false;
  for (const MeasureKind* const kind : RankingMeasures(a.by)) {
    const double* const x = Find(a, kind->name);
    const double* const y = Find(than, kind->name);
    if (x == nullptr && y == nullptr) continue;
    if (x == nullptr || y == nullptr) return x != nullptr;
    // If noise hides the difference, the round with more training wins.
    if (std::abs(*x - *y) < NoiseMargin(a.found, kind->name)) return true;
    if (*x != *y) return kind->lower ? *x < *y : *x > *y;
    measured = true;
  }
  // An equal loss means that training has converged. Without a loss, a tie says
  // nothing, and the round with more training wins.
  const double* const loss = Find(a, "loss");
  return measured && (loss == nullptr || *loss == 0);
}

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

std::string ToText(const BestRound& best) {
  for (const MeasureKind* const kind : RankingMeasures(best.by)) {
    if (const double* const value = Find(best, kind->name)) {
      const double margin = NoiseMargin(best.found, kind->name);
      return absl::StrFormat(
          "round %d (%s %.4g%s)", best.round, kind->name, *value,
          margin > 0 ? absl::StrFormat(" ± %.3g", margin) : "");
    }
  }
  return absl::StrCat("round ", best.round);
}

bool KeepsBest(const v1::RunConfig& config, const ParameterSpec& spec) {
  // Not filled in with the other defaults, as limits.unfit_seconds is not.
  return config.checkpoints().has_best()
             ? config.checkpoints().best()
             : config.checkpoints().has_best_by_metric() ||
                   BestBy(config) != nullptr ||
                   spec.elements() * SizeOf(spec.dtype()) <= kMostBytes;
}

BestModel::BestModel(std::string folder, int64_t committed, FileNotes notes,
                     const MeasureKind* by)
    : path_(absl::StrCat(folder, "/", kBestFile)),
      before_(absl::StrCat(folder, "/", kBestBeforeFile)),
      notes_(std::move(notes)) {
  best_.by = by;
  for (const std::string& path : {path_, before_}) {
    const std::optional<BestRound> best = ReadBest(path, by);
    // A later round is run again, and may come out otherwise.
    if (!best || best->round > committed) continue;
    best_ = *best;
    best_.by = by;
    // Where it cannot, it stays for the next start.
    kept_before_ = path == before_ && !RenameFile(before_, path_).ok();
    return;
  }
}

bool BestModel::Take(const RoundReport& report) {
  BestRound round = {.round = report.round,
                     .found = NumbersOf(report.quality()),
                     .by = best_.by};
  std::erase_if(round.found,
                [](const auto& item) { return !std::isfinite(item.second); });
  if (!IsBetter(round, best_)) return false;
  best_ = std::move(round);
  return true;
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
  // As JSON has them, so that they read back as they were.
  for (const auto& [name, key] : NoteKeys(best.by)) {
    if (const double* const value = Find(best, name.c_str())) {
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

#include "client/program/peer_results.h"

#include <filesystem>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "client/session/final_model.h"
#include "common/base/log.h"
#include "common/base/shell_word.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/files/peer_models.h"
#include "common/report/round_ranking.h"
#include "common/setup/model_notes.h"

namespace parley {
namespace {

namespace fs = std::filesystem;

bool IsRunModel(const fs::path& path) {
  return path.filename() == "model.safetensors";
}

std::string ResultPath(const PeerResults& results) {
  return FinalModelPath(results.save_model,
                        results.no_results ? "" : results.state,
                        results.config.name());
}

// Outside a run's folder, `parley predict` needs the model's description.
bool IsAlone(fs::path path) {
  std::error_code error;
  return !fs::exists(path.replace_filename("journal"), error);
}

absl::Status Save(const PeerResults& results, const ParameterVector& model,
                  const std::string& path, FileNotes notes = {}) {
  const std::string own = absl::StrCat(path, ".", results.name);
  const bool alone = IsAlone(path);
  if (alone || notes.contains(kBestNote))
    notes.merge(ModelNotes(results.config));
  notes.merge(PrivacyNotes(results.config));
  const auto write = [&]() -> absl::Status {
    PARLEY_RETURN_IF_ERROR(PrepareModelFile(
        path, alone ? results.config.model().exported().path() : ""));
    return WriteSafetensors(own, results.spec, model, notes);
  };
  PARLEY_RETURN_IF_ERROR(WriteWhenThereIsRoom(write, results.pause));
  std::error_code error;
  fs::rename(own, path, error);
  if (error) {
    return absl::UnknownError(
        absl::StrCat("cannot write ", path, ": ", error.message()));
  }
  LogInfo("saved the model to ", path,
          notes.contains(kBestNote)
              ? "; it is from the run's best round, " + notes[kRoundNote]
              : "");
  return SyncFolder(fs::path(path).parent_path());
}

}  // namespace

absl::Status PeerResults::SaveAverage(const ParameterVector& average,
                                      int64_t round,
                                      const ParameterVector* best,
                                      int64_t best_round) const {
  const std::string path = ResultPath(*this);
  if (path.empty()) return absl::OkStatus();
  const bool alone = IsAlone(path);
  if (best != nullptr) {
    PARLEY_RETURN_IF_ERROR(
        Save(*this, *best,
             alone ? path : fs::path(path).replace_filename(kBestFile).string(),
             {{kRoundNote, absl::StrCat(best_round)}, {kBestNote, "true"}}));
    if (alone) return absl::OkStatus();
  }
  FileNotes notes;
  if (alone && best_round > 0) {
    notes[kUnfinishedNote] = absl::StrCat(
        "this site missed the run's best round, ", best_round,
        ", so this model is not the result; get that from another site");
  }
  if (alone && round < config.stop().rounds())
    notes[kRoundNote] = absl::StrCat(round);
  return Save(*this, average, path, notes);
}

void PeerResults::DiscardAverage() const {
  const std::string path = ResultPath(*this);
  if (path.empty() || !IsAlone(path)) return;
  const absl::Status removed = RemoveFile(path);
  LogWarning("the model in ", path, " is no result, because it has diverged; ",
             removed.ok() ? "removed it" : removed.message());
}

void PeerResults::NoteWarnings(const std::string& json) const {
  const std::string path = ResultPath(*this);
  if (path.empty() || !IsAlone(path)) return;
  // Several peers of one machine may be given the same path.
  const std::string own = absl::StrCat(path, ".", name);
  absl::Status noted = ReplaceWithCopy(own, path);
  if (noted.ok()) noted = AddFileNotes(own, {{kWarningsNote, json}});
  if (noted.ok()) noted = RenameFile(own, path);
  if (noted.ok()) return;
  RemoveFile(own).IgnoreError();
  LogWarning("cannot add the run's warnings to its model: ", noted.message());
}

absl::Status PeerResults::SaveWithoutAverage(const ParameterVector& model,
                                             bool first) const {
  const std::string path = ResultPath(*this);
  if (path.empty()) return absl::OkStatus();
  if (IsRunModel(path)) {
    PARLEY_RETURN_IF_ERROR(Save(*this, model, PeerModelPath(path, name)));
    if (!first) return absl::OkStatus();
  }
  return Save(*this, model, path);
}

void PeerResults::KeepOwn(const ParameterVector& model, double omega) const {
  std::string average = save_model;
  if (average.empty()) {
    average = fs::path(state) / absl::StrCat(config.name(), ".safetensors");
  }
  const std::string own = PeerModelPath(average, name);
  const absl::Status kept = WriteWhenThereIsRoom(
      [&] { return WriteSafetensors(own, spec, model, omega); }, pause);
  if (kept.ok()) {
    LogWarning(
        "saved this peer's model to ", own,
        "; to average it with the other peers' models, run: parley model "
        "average ",
        ShellWord(own), " FILE... --out ", ShellWord(average));
  } else {
    LogError("cannot save this peer's model: ", kept.message());
  }
}

std::string PeerResults::FolderOfModels() const {
  fs::path saved = save_model;
  if (saved.empty())
    return fs::path(state) / absl::StrCat(config.name(), ".models");
  // Models of other names may share their folder with other runs'.
  return IsRunModel(saved) ? saved.parent_path()
                           : saved.replace_extension(".models");
}

}  // namespace parley

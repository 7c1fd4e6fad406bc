#include "server/round/start_privacy.h"

#include <google/protobuf/text_format.h>

#include <cmath>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "common/base/data_root.h"
#include "common/base/printable.h"
#include "common/base/queue_models.h"
#include "common/config/privacy_text.h"
#include "common/features/rules/validate.h"
#include "common/files/parameter_file.h"
#include "common/setup/model_notes.h"
#include "server/store/checkpoint.h"
#include "server/store/run_store.h"

namespace parley {
namespace {

// A checkpoint is labelled with its run's whole budget, so the label also holds
// for any checkpoint that the run writes before this one loads it.
std::optional<FileNotes> LabelOfCheckpoint(const std::string& path) {
  auto file = FileReader::OpenData(path);
  if (!file.ok()) return std::nullopt;
  const auto reader = CheckpointReader::Open(*std::move(file));
  if (!reader.ok()) return std::nullopt;
  return PrivacyNotes((*reader)->head().opened().config());
}

FileNotes LabelOfFile(const std::string& path) {
  if (!IsParameterFile(path))
    return LabelOfCheckpoint(path).value_or(FileNotes());
  const absl::StatusOr<DataPath> file = DataPath::Find(path);
  if (!file.ok()) return {};
  return PrivacyNotesIn(ReadFileNotes(file->place()).value_or(FileNotes()));
}

// Looks in the same order as LoadRunModel.
FileNotes LabelOfRun(const std::string& folder) {
  for (const std::string& path : ListCheckpoints(folder)) {
    if (auto label = LabelOfCheckpoint(path)) return *std::move(label);
  }
  return LabelOfFile(absl::StrCat(folder, "/", kModelFile));
}

v1::DpStart StartWithLabel(FileNotes label, const v1::RunConfig& config) {
  const std::string initial =
      config.data().prepare().prepared().empty()
          ? "the initial model"
          : "the initial model and its column statistics";
  double epsilon = 0;
  double delta = 0;
  v1::DpStart start;
  if (!absl::SimpleAtod(label[kEpsilonNote], &epsilon) ||
      !absl::SimpleAtod(label[kDeltaNote], &delta) ||
      !(epsilon >= 0 && delta >= 0 && std::isfinite(epsilon + delta))) {
    start.set_not_covered(
        absl::StrCat(initial, ", for which no privacy guarantee is known"));
  } else if (label[kUnitNote] != ProtectedUnit(config.privacy().dp())) {
    start.set_not_covered(absl::StrCat(initial, ", for which each ",
                                       Printable(label[kUnitNote]),
                                       " was the protected unit"));
  } else {
    start.set_epsilon(epsilon);
    start.set_delta(delta);
    // The earlier label is about the same model, so its words still apply.
    start.set_not_covered(Printable(label[kNotCoveredNote]));
  }
  return start;
}

// A clipping norm other than the default is in the target's own units.
void InheritTarget(const std::string& note, v1::RunConfig* config) {
  v1::RunConfig with_target = *config;
  v1::Dp& dp = *with_target.mutable_privacy()->mutable_dp();
  if (!note.empty() && !dp.has_target() && dp.clip_norm() == 1 &&
      google::protobuf::TextFormat::ParseFromString(note,
                                                    dp.mutable_target()) &&
      CheckRun(with_target).ok()) {
    *config = std::move(with_target);
  }
}

}  // namespace

void StateStartPrivacy(v1::RunConfig* config) {
  if (!config->privacy().has_dp()) return;
  v1::Dp& dp = *config->mutable_privacy()->mutable_dp();
  const v1::Start& start = config->start();
  if (start.has_run() || start.has_file()) {
    const ReadingStartModel reading;
    FileNotes label =
        start.has_run() ? LabelOfRun(start.run()) : LabelOfFile(start.file());
    *dp.mutable_start() = StartWithLabel(label, *config);
    InheritTarget(label[kTargetNote], config);
  } else if (!config->data().prepare().prepared().empty() &&
             // Only data.train has been surveyed by now, which sets that field.
             !(config->data().has_train() && dp.has_compose_survey())) {
    dp.mutable_start()->set_not_covered(
        "the column statistics in the run file's data.prepare.prepared");
  }
}

}  // namespace parley

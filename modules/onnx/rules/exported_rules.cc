#include "modules/onnx/rules/exported_rules.h"

#include <algorithm>
#include <string>
#include <variant>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/goals.h"
#include "common/config/model_options.h"
#include "common/features/rules/image_rules.h"
#include "modules/onnx/model/row_check.h"

namespace parley {
namespace {

bool FileHasMeasure(const ExportedFile& file, const std::string& name) {
  const LossFacts::Measures measures = file.loss().measures;
  if (name == "loss") return true;
  if (name == "accuracy") return measures != LossFacts::Measures::kNone;
  return measures == LossFacts::Measures::kAll && file.targets().elements == 1;
}

// Names map a row's first target to a class, and no other.
absl::Status CheckExportedClassNames(absl::Span<const std::string> names,
                                     const ExportedFile& file) {
  for (int i = 0; i < std::ssize(names); ++i) {
    double label = 0;
    const bool is_number = absl::SimpleAtod(names[i], &label);
    if (is_number && label == i) continue;
    if (file.targets().elements > 1 || file.loss().first_class != 0) {
      return absl::InvalidArgumentError(
          "the exported model takes numeric targets, so model.class_names must "
          "not be set and the labels must not be text");
    }
    if (is_number && file.loss().Ignores(label)) {
      return absl::InvalidArgumentError(absl::StrCat(
          "the model's loss function is set to skip (ignore_index) the label ",
          label, ", so model.class_names must not list it"));
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckExportedSettings(const v1::RunConfig& config,
                                   const ExportedFile& file) {
  const bool takes_integers = std::any_of(
      file.inputs().begin(), file.inputs().end(),
      [](const OnnxValue& input) { return input.type != OnnxType::kFloat; });
  if (config.data().has_prepare() &&
      (takes_integers || file.targets().elements > 1)) {
    return absl::InvalidArgumentError(
        absl::StrCat("data.prepare must not be set: it would alter the ",
                     takes_integers ? "integer inputs" : "targets",
                     " of the exported model"));
  }
  PARLEY_RETURN_IF_ERROR(CheckExportedImages(config.data().images(), file));
  std::vector<const MeasureKind*> needed = GoalsOf(config.stop());
  needed.push_back(BestBy(config));
  for (const MeasureKind* measure : needed) {
    if (measure == nullptr || config.evaluation().custom() ||
        FileHasMeasure(file, measure->name)) {
      continue;
    }
    return absl::InvalidArgumentError(absl::StrCat(
        measure->name, " is not measured for this model's loss and targets, ",
        "so it cannot be used in stop or in checkpoints.best_by; use loss "
        "instead"));
  }
  return CheckExportedClassNames(ClassNamesOf(config.model()), file);
}

TargetKind LabelKindOf(const v1::Model& model, const DataSource& source) {
  const bool unchanged = model.has_exported() && model.class_names().empty() &&
                         !std::holds_alternative<TextOptions>(source.kind);
  return unchanged ? TargetKind::kReal : TargetKindOf(model);
}

absl::Status CheckExportedTargets(const v1::Model& model,
                                  absl::Span<const std::string> names,
                                  absl::Span<const double> targets) {
  PARLEY_ASSIGN_OR_RETURN(const auto file,
                          ExportedFile::Read(model.exported().path()));
  if (!names.empty()) return CheckExportedClassNames(names, *file);
  for (size_t row = 0; row < targets.size(); ++row) {
    const absl::Status status = CheckTarget(*file, targets[row]);
    if (status.ok()) continue;
    return absl::InvalidArgumentError(absl::StrCat(
        "row ", row + 1, " (counting from 1): ", status.message()));
  }
  return absl::OkStatus();
}

}  // namespace parley

// The rules of a run that depend on its exported model's file.
#include <algorithm>
#include <string>
#include <variant>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/status_macros.h"
#include "common/config/goals.h"
#include "common/config/hooks.h"
#include "common/config/model_options.h"
#include "common/features/combinations.h"
#include "common/features/personal.h"
#include "common/features/rules/image_rules.h"
#include "common/files/file_hash.h"
#include "common/setup/hooks.h"
#include "common/setup/layout_check.h"
#include "modules/onnx/model/exported_file.h"
#include "modules/onnx/model/exported_model.h"
#include "modules/onnx/model/row_check.h"
#include "tools/modules/table.h"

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

absl::Status CheckExportedImages(const v1::Images& images,
                                 const ExportedFile& file) {
  if (!HasImageSize(images)) return absl::OkStatus();
  if (file.inputs().size() != 1 || file.inputs()[0].type != OnnxType::kFloat ||
      file.targets().elements != 1 || file.classes() == 0) {
    return absl::InvalidArgumentError(
        "data.images requires a classifier with one float input and one class "
        "per row; supply this model's data as arrays");
  }
  const OnnxValue& input = file.inputs()[0];
  const std::vector<int64_t> row(input.shape.begin() + 1, input.shape.end());
  const ImageShape shape = TransformOf(images).shape;
  if (row == std::vector{shape.channels, shape.height, shape.width} ||
      row == std::vector{shape.channels * shape.height * shape.width} ||
      (shape.channels == 1 &&
       (row == std::vector{shape.height, shape.width} ||
        row == std::vector<int64_t>{shape.height, shape.width, 1}))) {
    return absl::OkStatus();
  }
  const bool channels_last = row.size() == 3 && row[0] > 3 && row[2] == 3;
  return absl::InvalidArgumentError(absl::StrCat(
      "the model takes ", input.name, " as [rows, ", absl::StrJoin(row, ", "),
      "], but data.images gives pictures of ", DescribeShape(shape), "; ",
      channels_last ? "export a model that takes the channels first"
                    : "change its height, width or grayscale"));
}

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

// Returns whether clients send any of the exported model's running statistics.
bool SharesBuffers(const v1::RunConfig& config, const ExportedFile& file) {
  const ParameterSpec spec =
      MarkPersonalLayers(config.personal(), file.spec()).value_or(file.spec());
  const ElementRange buffers = SharedBuffersOf(config, spec).front();
  return buffers.begin < buffers.end;
}

// Copies facts from the exported model's file into `config`. Fails like
// ExportedFile::Read, or with InvalidArgument if the file has the wrong hash.
absl::Status TakeExported(v1::RunConfig* config) {
  v1::Model* const model = config->mutable_model();
  v1::Exported* const exported = model->mutable_exported();
  if (exported->path().empty()) return absl::OkStatus();  // Reported elsewhere.
  int64_t bytes = 0;
  PARLEY_ASSIGN_OR_RETURN(const std::string hash,
                          HashFile(exported->path(), &bytes));
  if (!exported->hash().empty() && exported->hash() != hash) {
    return absl::InvalidArgumentError(absl::StrCat(
        exported->path(), " is not the expected model file: it has the hash ",
        hash, ", expected ", exported->hash(), " (model.exported.hash)"));
  }
  PARLEY_ASSIGN_OR_RETURN(const auto file,
                          ExportedFile::Read(exported->path()));
  exported->set_hash(hash);
  exported->set_bytes(bytes);
  exported->set_learned(file->learned());
  exported->clear_inputs();
  for (const OnnxValue& input : file->inputs()) {
    exported->add_inputs(input.name);
  }
  // Gossip peers mix all tensors, whereas clients may keep some.
  if (const auto remover =
          WhatRemoves(*config, features::Property::kRunningStatistics);
      remover.has_value() &&
      (config->has_gossip() ? file->learned() < file->spec().elements()
                            : SharesBuffers(*config, *file))) {
    return absl::InvalidArgumentError(absl::StrCat(
        exported->path(), " has running statistics, such as ",
        file->state().back().name, ", which cannot be combined with ", *remover,
        config->has_gossip() ? "" : ", or set personal.batch_norm"));
  }
  if (!model->has_features()) model->set_features(file->features());
  if (!model->has_classes() && file->classes() > 0) {
    model->set_classes(file->classes());
  }
  if (model->features() != file->features() ||
      model->classes() != file->classes()) {
    return absl::InvalidArgumentError(absl::StrCat(
        exported->path(), " takes ", file->features(), " features and has ",
        file->classes(), " classes, but model.features and model.classes are ",
        model->features(), " and ", model->classes()));
  }
  return CheckExportedSettings(*config, *file);
}

absl::Status CheckExportedLayout(const std::string& path,
                                 const RowShapes& shapes, bool scaled) {
  PARLEY_ASSIGN_OR_RETURN(const auto file, ExportedFile::Read(path));
  const auto check = [](const RowShape& given, const OnnxValue& value) {
    return CheckShape(given, {value.shape.begin() + 1, value.shape.end()},
                      absl::StrCat("the model takes ", value.name, " as"));
  };
  if (shapes.inputs.size() != file->inputs().size()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the model takes ", file->inputs().size(), " inputs, but the data has ",
        shapes.inputs.size(), ": supply one array per input"));
  }
  for (size_t i = 0; i < shapes.inputs.size(); ++i) {
    const OnnxValue& input = file->inputs()[i];
    if (scaled && input.type != OnnxType::kFloat) {
      return absl::InvalidArgumentError(absl::StrCat(
          "this data format scales pixels to floats from 0 to 1, but the model "
          "expects "
          "integers for its input ",
          input.name, ": supply the images as integer arrays in an .npz file"));
    }
    PARLEY_RETURN_IF_ERROR(check(shapes.inputs[i], input));
  }
  return check(shapes.targets, file->targets());
}

}  // namespace

void OnnxModule::AddTo(SetupHooks& hooks) {
  hooks.exported.complete = TakeExported;
  hooks.exported.make = MakeExportedModel;
  hooks.exported.check_layout = CheckExportedLayout;
  hooks.exported.check_targets = CheckExportedTargets;
}

}  // namespace parley

// The rules of a run that depend on its exported model's file.
#ifndef PARLEY_MODULES_ONNX_RULES_EXPORTED_RULES_H_
#define PARLEY_MODULES_ONNX_RULES_EXPORTED_RULES_H_

#include <string>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "common/data/source.h"
#include "common/model/model.h"
#include "modules/onnx/model/exported_file.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns InvalidArgument if a setting of `config` would change the integers
// that the model takes, or needs a measure that the model does not have.
absl::Status CheckExportedSettings(const v1::RunConfig& config,
                                   const ExportedFile& file);

// Returns the kind of TargetMap that reads the labels of `source`. An exported
// model gets numbers unchanged, which kReal does, unless the run names its
// classes.
TargetKind LabelKindOf(const v1::Model& model, const DataSource& source);

// Returns InvalidArgument if the exported `model` cannot have the class `names`
// or, if there are none, does not take one of the `targets`. Passes on the
// errors of ExportedFile::Read.
absl::Status CheckExportedTargets(const v1::Model& model,
                                  absl::Span<const std::string> names,
                                  absl::Span<const double> targets);

}  // namespace parley

#endif  // PARLEY_MODULES_ONNX_RULES_EXPORTED_RULES_H_

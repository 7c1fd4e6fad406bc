// A PyTorch model that was exported with its training step and runs on ONNX
// Runtime.
#ifndef PARLEY_MODULES_ONNX_MODEL_EXPORTED_MODEL_H_
#define PARLEY_MODULES_ONNX_MODEL_EXPORTED_MODEL_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "common/model/model.h"

namespace parley {

// Fails like ExportedFile::Read. The model's CheckInputs loads ONNX Runtime and
// fails like OnnxSession::Create. Later errors are reported through Workspace.
absl::StatusOr<std::unique_ptr<Model<float>>> MakeExportedModel(
    const std::string& path);

}  // namespace parley

#endif  // PARLEY_MODULES_ONNX_MODEL_EXPORTED_MODEL_H_

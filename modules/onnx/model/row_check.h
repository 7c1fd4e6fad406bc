// Checks that rows hold only values that an exported model takes as they are.
// ONNX Runtime would round, clamp or wrap around some of the others silently.
#ifndef PARLEY_MODULES_ONNX_MODEL_ROW_CHECK_H_
#define PARLEY_MODULES_ONNX_MODEL_ROW_CHECK_H_

#include "absl/status/status.h"
#include "modules/onnx/model/exported_file.h"

namespace parley {

// Returns InvalidArgument, with the rule that it breaks, unless the model's
// loss takes `target`.
absl::Status CheckTarget(const ExportedFile& file, double target);

// Checks one row's file.features() numbers and its first target. Returns
// InvalidArgument with the first value that the model does not take.
absl::Status CheckRow(const ExportedFile& file, const float* features,
                      float target);

}  // namespace parley

#endif  // PARLEY_MODULES_ONNX_MODEL_ROW_CHECK_H_

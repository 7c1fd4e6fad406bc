// The parts of ONNX that an exported model may use. The file is code from
// another party, so anything that is not listed is refused.
#ifndef PARLEY_MODULES_ONNX_MODEL_ALLOW_LIST_H_
#define PARLEY_MODULES_ONNX_MODEL_ALLOW_LIST_H_

#include "absl/status/status.h"

namespace parley {

namespace onnx {
class Model;
}  // namespace onnx

// Reduces `model` to the fields that proto/onnx/onnx.proto declares, so that
// serializing it copies no unparsed bytes from the file. Descriptive fields,
// such as documentation, are dropped. Returns InvalidArgument if the model has
// any other field, or an operator that is not on the list. The message reads as
// a continuation of the file's name.
absl::Status ApplyAllowList(onnx::Model* model);

}  // namespace parley

#endif  // PARLEY_MODULES_ONNX_MODEL_ALLOW_LIST_H_

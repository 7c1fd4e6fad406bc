// Wraps ONNX Runtime, which trains and evaluates exported models. The library
// is loaded when the first such model is used; nothing else needs it.
#ifndef PARLEY_MODULES_ONNX_MODEL_ONNX_SESSION_H_
#define PARLEY_MODULES_ONNX_MODEL_ONNX_SESSION_H_

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "modules/onnx/model/exported_file.h"

namespace parley {

struct OnnxRuntimeOptions {
  // The library or its folder. If empty, PARLEY_ONNXRUNTIME is used, or else
  // the system paths and the Python package next to this program.
  std::string library;
  int64_t threads = 1;  // Per step.
};
// Sets the options for this process. Call before the first model is used.
void SetOnnxRuntimeOptions(OnnxRuntimeOptions options);

// Loads the library now. Returns its version and path, or why it cannot be
// used.
absl::StatusOr<std::string> LoadOnnxRuntime();

inline constexpr char kHowToGetOnnxRuntime[] =
    "run `pip install onnxruntime --upgrade` (1.19 or later) in this program's "
    "Python environment, or set PARLEY_ONNXRUNTIME to the path of "
    "libonnxruntime.so (parley-client also accepts --onnxruntime)";

// A borrowed input tensor or output buffer of a step.
struct OnnxArray {
  const char* name = nullptr;
  OnnxType type = OnnxType::kFloat;
  absl::Span<const int64_t> shape;
  void* data = nullptr;
};

// One step of a model. Thread-safe.
class OnnxSession {
 public:
  // Returns FailedPrecondition, with installation advice, if ONNX Runtime is
  // missing or too old, and InvalidArgument if it rejects the model.
  static absl::StatusOr<std::unique_ptr<OnnxSession>> Create(
      absl::string_view model);
  virtual ~OnnxSession() = default;

  // Returns ResourceExhausted if the step needs more than half of the usable
  // memory, and Internal for other ONNX Runtime errors.
  virtual absl::Status Run(absl::Span<const OnnxArray> inputs,
                           absl::Span<const OnnxArray> outputs) const = 0;
};

}  // namespace parley

#endif  // PARLEY_MODULES_ONNX_MODEL_ONNX_SESSION_H_

// Reads and validates, without running it, an ONNX file with a training step as
// written by parley.export_model. python/parley/_exporter/_onnx_file.py
// describes the layout.
#ifndef PARLEY_MODULES_ONNX_MODEL_EXPORTED_FILE_H_
#define PARLEY_MODULES_ONNX_MODEL_EXPORTED_FILE_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/model/parameters.h"
#include "modules/onnx/model/loss_facts.h"

namespace parley {

namespace onnx {
class Model;
}  // namespace onnx

// The values are those of ONNX's TensorProto.DataType.
enum class OnnxType { kFloat = 1, kInt64 = 7, kBool = 9 };
size_t SizeOf(OnnxType type);

// Float32 holds every integer up to this magnitude exactly.
inline constexpr int64_t kExactInFloat = int64_t{1} << 24;

// An input or output of a step. A batch dimension appears as 0 in `shape`.
struct OnnxValue {
  std::string name;
  OnnxType type = OnnxType::kFloat;
  std::vector<int64_t> shape = {};
  int64_t elements = 0;   // Per row, or in total if it is not batched.
  bool is_index = false;  // Whether it indexes a table, such as an embedding.
};

class ExportedFile {
 public:
  // Returns InvalidArgument if the file is not a valid export or violates
  // allow_list.h. Passes on file system errors.
  static absl::StatusOr<std::unique_ptr<ExportedFile>> Read(
      const std::string& path);
  ~ExportedFile();

  // Lists the learned parameters, then buffers such as running means, all as
  // float32. Integer buffers are merged by COPY.
  const ParameterSpec& spec() const { return spec_; }
  int64_t learned() const { return learned_; }  // Leading elements.
  // Returns the type and shape in which the steps take each tensor of spec().
  const std::vector<OnnxValue>& state() const { return state_; }

  // A row's features are all inputs() concatenated, followed by all targets()
  // except the first.
  const std::vector<OnnxValue>& inputs() const { return inputs_; }
  const OnnxValue& targets() const { return targets_; }
  int64_t features() const { return features_; }
  // Describes the evaluation's predictions for a row: real values, or class
  // probabilities for each target.
  const OnnxValue& said() const { return said_; }
  int64_t classes() const;  // 0 for regression.
  const LossFacts& loss() const { return loss_; }
  // Returns the training step's random inputs: "uniform:0", "normal:1", ...
  const std::vector<OnnxValue>& draws() const { return draws_; }
  int64_t fewest_rows() const { return fewest_rows_; }

  // Returns the parameters as they were exported.
  ParameterVector Start() const;

  // Returns an ordinary inference-only ONNX file with the given parameters,
  // which must match spec().
  std::string Predictor(const ParameterVector& parameters) const;

  // Return each step as a standalone ONNX model. DropNumbers frees the parsed
  // file; do not call Start, Predictor or these two after it.
  std::string TrainingStep() const { return Runnable(0); }
  std::string Evaluation() const { return Runnable(1); }
  void DropNumbers();

 private:
  ExportedFile();
  absl::Status Check();
  absl::Status ReadNotes();
  absl::Status ReadState();
  absl::Status ReadInputs();
  void MarkIndices();
  std::string Runnable(int step) const;

  std::unique_ptr<onnx::Model> model_;
  ParameterSpec spec_;
  int64_t learned_ = 0;
  std::vector<OnnxValue> state_, inputs_, draws_;
  OnnxValue targets_, said_;
  LossFacts loss_;
  int64_t features_ = 0;
  bool has_classes_ = false;
  int64_t fewest_rows_ = 1;
};

}  // namespace parley

#endif  // PARLEY_MODULES_ONNX_MODEL_EXPORTED_FILE_H_

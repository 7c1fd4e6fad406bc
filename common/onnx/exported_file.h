// An ONNX file with a model's training step, as parley.export_model writes it:
// read and checked, with nothing run. python/parley/_onnx_file.py says what
// lies where.
#ifndef PARLEY_COMMON_ONNX_EXPORTED_FILE_H_
#define PARLEY_COMMON_ONNX_EXPORTED_FILE_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/model/parameters.h"
#include "common/onnx/loss_facts.h"

namespace parley {

namespace onnx {
class Model;
}  // namespace onnx

// By ONNX's numbers (TensorProto.DataType).
enum class OnnxType { kFloat = 1, kInt64 = 7, kBool = 9 };
size_t SizeOf(OnnxType type);

// Float32 holds every integer up to this magnitude exactly.
inline constexpr int64_t kExactInFloat = int64_t{1} << 24;

// An input or output of a step. The first dimension of what has rows is 0.
struct OnnxValue {
  std::string name;
  OnnxType type = OnnxType::kFloat;
  std::vector<int64_t> shape = {};
  int64_t elements = 0;   // of a row; of what has no rows in all
  bool is_index = false;  // it selects rows of a table, such as an embedding
};

class ExportedFile {
 public:
  // Any code of the file system. InvalidArgument: it is no such file, or holds
  // what is not allowed (allow_list.h).
  static absl::StatusOr<std::unique_ptr<ExportedFile>> Read(
      const std::string& path);
  ~ExportedFile();

  // Parameters that are learned, then buffers such as running means: those of
  // whole numbers are merged by COPY. All are float32 here.
  const ParameterSpec& spec() const { return spec_; }
  int64_t learned() const { return learned_; }  // elements, at the front
  // By tensor of the spec: as the steps take them.
  const std::vector<OnnxValue>& state() const { return state_; }

  // A row of a batch has those of `inputs` one after another, then all of
  // `targets` but the first.
  const std::vector<OnnxValue>& inputs() const { return inputs_; }
  const OnnxValue& targets() const { return targets_; }
  int64_t features() const { return features_; }
  // What the evaluation says of a row: numbers, or of each of its targets the
  // probabilities of the classes.
  const OnnxValue& said() const { return said_; }
  int64_t classes() const;  // 0: targets are real numbers
  const LossFacts& loss() const { return loss_; }
  // Random numbers that a training step takes: "uniform:0", "normal:1", ...
  const std::vector<OnnxValue>& draws() const { return draws_; }
  int64_t fewest_rows() const { return fewest_rows_; }

  // The parameters as they were exported.
  ParameterVector Start() const;

  // The model with other parameters, of spec(), without its training: an
  // ordinary ONNX file that predicts wherever ONNX Runtime is.
  std::string Predictor(const ParameterVector& parameters) const;

  // Each step as an ONNX model of its own.
  // Start, Predictor and the steps are for before DropNumbers, which frees what
  // they are made of.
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

// XXH3-128 of the file's bytes, 32 hexadecimal digits. Any code of the file
// system.
absl::StatusOr<std::string> HashFile(const std::string& path, int64_t* bytes);

}  // namespace parley

#endif  // PARLEY_COMMON_ONNX_EXPORTED_FILE_H_

#include "modules/onnx/model/exported_file.h"

#include <google/protobuf/unknown_field_set.h>

#include <algorithm>
#include <cerrno>
#include <cmath>
#include <cstring>
#include <fstream>
#include <limits>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "common/base/status_macros.h"
#include "common/files/file_hash.h"
#include "modules/onnx/model/allow_list.h"
#include "modules/onnx/model/graph_index.h"
#include "onnx/onnx.pb.h"

namespace parley {
namespace {

constexpr char kFormat[] = "1";
constexpr absl::string_view kGradient = "gradient:", kNew = "new:";
constexpr char kTargets[] = "targets";
constexpr int64_t kMostElements = int64_t{1} << 40;

absl::Status Wrong(absl::string_view what) {
  return absl::InvalidArgumentError(what);
}

// A run keeps buffers in float32, which would round larger integers.
bool FitsInFloat(const onnx::Tensor& tensor) {
  if (tensor.data_type() != static_cast<int>(OnnxType::kInt64)) return true;
  const std::string& bytes = tensor.raw_data();
  for (size_t at = 0; at + sizeof(int64_t) <= bytes.size();
       at += sizeof(int64_t)) {
    int64_t number = 0;
    std::memcpy(&number, bytes.data() + at, sizeof(number));
    if (number > kExactInFloat || number < -kExactInFloat) return false;
  }
  return true;
}

// If `rows` is true, the value's first dimension is the batch dimension.
absl::StatusOr<OnnxValue> ReadValue(const onnx::Value& value, bool rows) {
  OnnxValue result;
  result.name = value.name();
  const onnx::TensorType& type = value.type().tensor_type();
  result.type = static_cast<OnnxType>(type.elem_type());
  if (result.type != OnnxType::kFloat && result.type != OnnxType::kInt64 &&
      result.type != OnnxType::kBool) {
    return Wrong(absl::StrCat("has a tensor ", value.name(),
                              " of ONNX element type ", type.elem_type(),
                              "; only float, int64 and bool are supported"));
  }
  result.elements = 1;
  for (int i = 0; i < type.shape().dim_size(); ++i) {
    const onnx::Dimension& dim = type.shape().dim(i);
    const bool is_rows = rows && i == 0;
    if (is_rows == dim.has_dim_value() || dim.dim_value() < 0) {
      return Wrong(
          absl::StrCat("has a tensor ", value.name(),
                       " with an unsupported shape; the batch dimension must "
                       "be dynamic and all others fixed"));
    }
    result.shape.push_back(is_rows ? 0 : dim.dim_value());
    if (is_rows) continue;
    // An extent of 0 must not hide absurd others.
    if (dim.dim_value() >
        kMostElements / std::max<int64_t>(result.elements, 1)) {
      return Wrong(absl::StrCat("has a tensor ", value.name(),
                                " with more than 2^40 elements"));
    }
    result.elements *= dim.dim_value();
  }
  if (rows && result.shape.empty()) {
    return Wrong(absl::StrCat("has a tensor ", value.name(),
                              " without a batch dimension"));
  }
  return result;
}

// The allow list drops the nodes' names, but ONNX Runtime 1.20 derives the name
// of a fused node from them, and then rejects the duplicates.
void NumberNodes(onnx::Graph* graph) {
  constexpr int kNameField = 3;
  int number = 0;
  for (onnx::Node& node : *graph->mutable_node()) {
    onnx::Node::GetReflection()
        ->MutableUnknownFields(&node)
        ->AddLengthDelimited(kNameField, absl::StrCat(number++));
  }
}

}  // namespace

size_t SizeOf(OnnxType type) {
  switch (type) {
    case OnnxType::kFloat:
      return 4;
    case OnnxType::kInt64:
      return 8;
    case OnnxType::kBool:
      return 1;
  }
  return 0;
}

ExportedFile::ExportedFile() : model_(std::make_unique<onnx::Model>()) {}
ExportedFile::~ExportedFile() = default;

absl::StatusOr<std::unique_ptr<ExportedFile>> ExportedFile::Read(
    const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(std::ifstream file, OpenModelFile(path));
  std::unique_ptr<ExportedFile> result(new ExportedFile());
  if (!result->model_->ParseFromIstream(&file)) {
    return Wrong(absl::StrCat(path, " is not an ONNX file, or is corrupt"));
  }
  if (absl::Status status = result->Check(); !status.ok()) {
    return Wrong(absl::StrCat(path, " ", status.message()));
  }
  return result;
}

absl::Status ExportedFile::Check() {
  if (model_->training_info_size() != 2) {
    return Wrong(
        "has no training graph (loss and gradients); export it with "
        "parley.export_model (Python)");
  }
  PARLEY_RETURN_IF_ERROR(ApplyAllowList(model_.get()));
  PARLEY_RETURN_IF_ERROR(ReadNotes());
  PARLEY_RETURN_IF_ERROR(ReadState());
  PARLEY_RETURN_IF_ERROR(ReadInputs());
  MarkIndices();
  PARLEY_ASSIGN_OR_RETURN(loss_,
                          ReadLossFacts(*model_, classes(), targets_.elements));
  return absl::OkStatus();
}

absl::Status ExportedFile::ReadNotes() {
  absl::flat_hash_map<std::string, std::string> notes;
  for (const onnx::Property& note : model_->metadata_props()) {
    notes[note.key()] = note.value();
  }
  if (notes["parley.format"] != kFormat) {
    return Wrong(absl::StrCat("has export format \"", notes["parley.format"],
                              "\", expected ", kFormat,
                              "; export it again with this version of Parley"));
  }
  const std::string& kind = notes["parley.targets"];
  has_classes_ = kind == "classes";
  if (!has_classes_ && kind != "reals") {
    return Wrong(
        absl::StrCat("is damaged (export the model again): it has targets of "
                     "an unknown kind: ",
                     kind));
  }
  if (!absl::SimpleAtoi(notes["parley.fewest_rows"], &fewest_rows_) ||
      fewest_rows_ < 1 || fewest_rows_ > 2) {
    return Wrong(
        "is damaged (export the model again): it has a missing or invalid "
        "minimum batch size (parley.fewest_rows)");
  }
  return absl::OkStatus();
}

// The training step's outputs: the loss, then a gradient for each parameter
// that is learned, then the new value of each buffer.
absl::Status ExportedFile::ReadState() {
  const onnx::Graph& step = model_->training_info(0).algorithm();
  absl::flat_hash_map<absl::string_view, const onnx::Value*> inputs;
  for (const onnx::Value& input : step.input()) inputs[input.name()] = &input;
  absl::flat_hash_map<absl::string_view, const onnx::Tensor*> starts;
  for (const onnx::Tensor& tensor : model_->graph().initializer()) {
    starts[tensor.name()] = &tensor;
  }
  if (step.output().empty() || step.output(0).name() != "loss") {
    return Wrong(
        "is damaged (export the model again): it has a training step without a "
        "loss");
  }
  std::vector<TensorSpec> tensors;
  for (int i = 1; i < step.output_size(); ++i) {
    absl::string_view name = step.output(i).name();
    const bool learned = absl::ConsumePrefix(&name, kGradient);
    if ((!learned && !absl::ConsumePrefix(&name, kNew)) ||
        (learned && learned_ < static_cast<int64_t>(state_.size()))) {
      return Wrong(
          absl::StrCat("is damaged (export the model again): it has a training "
                       "step with an unexpected output: ",
                       step.output(i).name()));
    }
    const auto input = inputs.find(name);
    const auto start = starts.find(name);
    if (input == inputs.end() || start == starts.end()) {
      return Wrong(absl::StrCat(
          "is damaged (export the model again): it is missing the parameter ",
          name));
    }
    PARLEY_ASSIGN_OR_RETURN(OnnxValue value,
                            ReadValue(*input->second, /*rows=*/false));
    const onnx::Tensor& from = *start->second;
    if (std::vector<int64_t>(from.dims().begin(), from.dims().end()) !=
            value.shape ||
        from.data_type() != static_cast<int>(value.type) ||
        from.raw_data().size() != value.elements * SizeOf(value.type) ||
        (learned && value.type != OnnxType::kFloat)) {
      return Wrong(
          absl::StrCat("is damaged (export the model again): it has a "
                       "parameter with an inconsistent shape or type: ",
                       name));
    }
    if (!FitsInFloat(from)) {
      return Wrong(absl::StrCat(
          "has integers above 16,777,216 in the buffer ", name,
          ", which Parley cannot store exactly (it uses float32)"));
    }
    tensors.push_back({.name = value.name,
                       .shape = value.shape,
                       .merge = value.type == OnnxType::kFloat
                                    ? MergeRule::kMean
                                    : MergeRule::kCopy});
    state_.push_back(std::move(value));
    if (learned) learned_ = static_cast<int64_t>(state_.size());
  }
  if (learned_ == 0) return Wrong("has no parameters to train");
  PARLEY_ASSIGN_OR_RETURN(
      spec_, ParameterSpec::Create(DType::kFloat32, std::move(tensors)));
  learned_ = learned_ == static_cast<int64_t>(state_.size())
                 ? spec_.elements()
                 : spec_.offset(learned_);
  return absl::OkStatus();
}

absl::Status ExportedFile::ReadInputs() {
  absl::flat_hash_set<absl::string_view> state;
  for (const OnnxValue& value : state_) state.insert(value.name);
  bool targets = false;
  for (const onnx::Value& input :
       model_->training_info(0).algorithm().input()) {
    if (state.contains(input.name())) continue;
    PARLEY_ASSIGN_OR_RETURN(OnnxValue value, ReadValue(input, /*rows=*/true));
    if (value.name == kTargets) {
      targets_ = std::move(value);
      targets = true;
    } else if (!targets) {
      features_ += value.elements;
      if (features_ > kMostElements)
        return Wrong("has more than 2^40 input features");
      inputs_.push_back(std::move(value));
    } else if (value.type == OnnxType::kFloat &&
               (absl::StartsWith(value.name, "uniform:") ||
                absl::StartsWith(value.name, "normal:"))) {
      draws_.push_back(std::move(value));
    } else {
      return Wrong(
          absl::StrCat("is damaged (export the model again): it has a training "
                       "step with an unexpected input: ",
                       value.name));
    }
  }
  if (!targets || targets_.elements < 1 || inputs_.empty()) {
    return Wrong(
        "is damaged (export the model again): it has a training step without "
        "inputs or targets");
  }
  features_ += targets_.elements - 1;
  const onnx::Graph& evaluation = model_->training_info(1).algorithm();
  if (evaluation.output_size() != 2 || evaluation.output(0).name() != "loss" ||
      evaluation.output(1).name() != "said") {
    return Wrong(
        "is damaged (export the model again): it has an evaluation step that "
        "does not output the loss and predictions");
  }
  PARLEY_ASSIGN_OR_RETURN(said_,
                          ReadValue(evaluation.output(1), /*rows=*/true));
  if (said_.shape.size() != (has_classes_ ? 3 : 2) ||
      said_.type != OnnxType::kFloat || said_.elements < 1 ||
      (has_classes_ &&
       (said_.shape[1] != targets_.elements || classes() < 2))) {
    return Wrong(
        "is damaged (export the model again): it has predictions whose shape "
        "or type does not match its targets");
  }
  return absl::OkStatus();
}

// PyTorch's embeddings are exported as Gather, which counts a negative index
// from the end where PyTorch raises an error.
void ExportedFile::MarkIndices() {
  const onnx::Graph& evaluation = model_->training_info(1).algorithm();
  const GraphIndex graph(evaluation);
  absl::flat_hash_set<absl::string_view> indices;
  for (const onnx::Node& node : evaluation.node()) {
    if (node.op_type() == "Gather" && node.input_size() == 2) {
      indices.insert(graph.Origin(node.input(1)));
    }
  }
  for (OnnxValue& input : inputs_)
    input.is_index = indices.contains(input.name);
}

int64_t ExportedFile::classes() const {
  return has_classes_ ? said_.shape.back() : 0;
}

ParameterVector ExportedFile::Start() const {
  ParameterVector start(spec_.dtype(), spec_.elements());
  absl::flat_hash_map<absl::string_view, const onnx::Tensor*> starts;
  for (const onnx::Tensor& tensor : model_->graph().initializer()) {
    starts[tensor.name()] = &tensor;
  }
  for (size_t i = 0; i < state_.size(); ++i) {
    const std::string& from = starts[state_[i].name]->raw_data();
    float* const to = start.As<float>().data() + spec_.offset(i);
    if (state_[i].type == OnnxType::kFloat) {
      std::memcpy(to, from.data(), from.size());
      continue;
    }
    for (int64_t k = 0; k < state_[i].elements; ++k) {
      int64_t whole = 0;
      std::memcpy(&whole, from.data() + k * SizeOf(state_[i].type),
                  SizeOf(state_[i].type));
      to[k] = static_cast<float>(whole);
    }
  }
  return start;
}

std::string ExportedFile::Predictor(const ParameterVector& parameters) const {
  onnx::Model model = *model_;
  model.clear_training_info();
  absl::flat_hash_map<absl::string_view, size_t> places;
  for (size_t i = 0; i < state_.size(); ++i) places[state_[i].name] = i;
  onnx::Graph& graph = *model.mutable_graph();
  absl::flat_hash_set<absl::string_view> used;
  for (const onnx::Node& node : graph.node()) {
    used.insert(node.input().begin(), node.input().end());
  }
  google::protobuf::RepeatedPtrField<onnx::Tensor> kept;
  for (onnx::Tensor& tensor : *graph.mutable_initializer()) {
    if (!used.contains(tensor.name())) continue;
    const auto place = places.find(tensor.name());
    if (place != places.end()) {
      const OnnxValue& value = state_[place->second];
      const float* const from =
          parameters.As<float>().data() + spec_.offset(place->second);
      std::string& to = *tensor.mutable_raw_data();
      for (int64_t k = 0; k < value.elements; ++k) {
        const auto whole = static_cast<int64_t>(std::llrint(from[k]));
        const bool is_float = value.type == OnnxType::kFloat;
        const void* const number =
            is_float ? static_cast<const void*>(&from[k]) : &whole;
        std::memcpy(to.data() + k * SizeOf(value.type), number,
                    SizeOf(value.type));
      }
    }
    kept.Add(std::move(tensor));
  }
  graph.mutable_initializer()->Swap(&kept);
  NumberNodes(&graph);
  return model.SerializeAsString();
}

std::string ExportedFile::Runnable(int step) const {
  onnx::Model alone;
  alone.set_ir_version(model_->ir_version());
  *alone.mutable_opset_import() = model_->opset_import();
  onnx::Graph& graph = *alone.mutable_graph();
  graph = model_->training_info(step).algorithm();
  // Constants are initializers of the file's own graph.
  absl::flat_hash_set<absl::string_view> free, defined;
  for (const onnx::Value& input : graph.input()) defined.insert(input.name());
  for (const onnx::Tensor& t : graph.initializer()) defined.insert(t.name());
  for (const onnx::Node& node : graph.node()) {
    defined.insert(node.output().begin(), node.output().end());
    free.insert(node.input().begin(), node.input().end());
  }
  for (const onnx::Tensor& t : model_->graph().initializer()) {
    if (free.contains(t.name()) && !defined.contains(t.name())) {
      *graph.add_initializer() = t;
    }
  }
  NumberNodes(&graph);
  return alone.SerializeAsString();
}

void ExportedFile::DropNumbers() { model_.reset(); }

}  // namespace parley

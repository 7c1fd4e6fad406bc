#include "modules/onnx/model/allow_list.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>
#include <google/protobuf/unknown_field_set.h>

#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "onnx/onnx.pb.h"

namespace parley {
namespace {

// ONNX's operators up to opset 18 that only compute on numbers. The list omits
// those that take a subgraph or a type, or handle text (StringNormalizer loads
// a locale). Random numbers occur only in evaluations that Parley 0.2 exported.
// It also excludes the operators that ONNX Runtime itself adds to the default
// domain.
constexpr char kOperators[] =
    "Abs Acos Acosh Add And ArgMax ArgMin Asin Asinh Atan Atanh AveragePool "
    "BatchNormalization BitShift BitwiseAnd BitwiseNot BitwiseOr BitwiseXor "
    "Bernoulli RandomNormal RandomNormalLike RandomUniform RandomUniformLike "
    "BlackmanWindow Cast CastLike Ceil Celu CenterCropPad Clip Col2Im "
    "Compress Concat ConcatFromSequence Constant ConstantOfShape Conv "
    "ConvInteger ConvTranspose Cos Cosh CumSum DFT DepthToSpace "
    "DequantizeLinear Det Div Dropout DynamicQuantizeLinear Einsum Elu Equal "
    "Erf Exp Expand EyeLike Flatten Floor GRU Gather GatherElements GatherND "
    "Gemm GlobalAveragePool GlobalLpPool GlobalMaxPool Greater GreaterOrEqual "
    "GridSample GroupNormalization HammingWindow HannWindow HardSigmoid "
    "HardSwish Hardmax Identity InstanceNormalization IsInf IsNaN LRN LSTM "
    "LayerNormalization LeakyRelu Less LessOrEqual Log LogSoftmax "
    "LpNormalization LpPool MatMul MatMulInteger Max MaxPool MaxRoiPool "
    "MaxUnpool Mean MeanVarianceNormalization MelWeightMatrix Min Mish Mod "
    "Mul Neg NegativeLogLikelihoodLoss NonMaxSuppression NonZero Not OneHot "
    "Or PRelu Pad Pow QLinearConv QLinearMatMul QuantizeLinear RNN Range "
    "Reciprocal ReduceL1 ReduceL2 ReduceLogSum ReduceLogSumExp ReduceMax "
    "ReduceMean ReduceMin ReduceProd ReduceSum ReduceSumSquare Relu Reshape "
    "Resize ReverseSequence RoiAlign Round STFT Scatter ScatterElements "
    "ScatterND Selu SequenceAt SequenceConstruct SequenceEmpty SequenceErase "
    "SequenceInsert SequenceLength Shape Shrink Sigmoid Sign Sin Sinh Size "
    "Slice Softmax SoftmaxCrossEntropyLoss Softplus Softsign SpaceToDepth "
    "Split SplitToSequence Sqrt Squeeze Sub Sum Tan Tanh ThresholdedRelu Tile "
    "TopK Transpose Trilu Unique Unsqueeze Upsample Where Xor ";

// A field of ONNX that proto/onnx/onnx.proto does not declare.
struct UndeclaredField {
  absl::string_view message;
  int number;
  const char* refusal;  // Null if the field is descriptive and can be dropped.
};
constexpr UndeclaredField kUndeclaredFields[] = {
    {"Model", 4, nullptr},       // domain
    {"Model", 5, nullptr},       // model_version
    {"Model", 6, nullptr},       // doc_string
    {"Graph", 10, nullptr},      // doc_string
    {"Graph", 13, nullptr},      // value_info
    {"Graph", 16, nullptr},      // metadata_props
    {"Node", 3, nullptr},        // name
    {"Node", 6, nullptr},        // doc_string
    {"Node", 9, nullptr},        // metadata_props
    {"Attribute", 13, nullptr},  // doc_string
    {"Tensor", 12, nullptr},     // doc_string
    {"Tensor", 16, nullptr},     // metadata_props
    {"Value", 3, nullptr},       // doc_string
    {"Value", 4, nullptr},       // metadata_props
    {"Type", 6, nullptr},        // denotation
    {"Dimension", 3, nullptr},   // denotation
    {"Model", 25, "defines its own ONNX functions, which are not allowed"},
    {"Graph", 15, "has sparse initializers, which are not allowed"},
    {"Attribute", 6,
     "has a subgraph (control flow such as If or Loop), which is not allowed"},
    {"Attribute", 11,
     "has a subgraph (control flow such as If or Loop), which is not allowed"},
    {"Attribute", 22, "has a sparse tensor, which is not allowed"},
    {"Attribute", 23, "has a sparse tensor, which is not allowed"},
    {"Tensor", 13, "has a tensor with external data, which is not allowed"},
};

absl::Status CheckUndeclared(absl::string_view message, int number) {
  for (const UndeclaredField& field : kUndeclaredFields) {
    if (field.message != message || field.number != number) continue;
    return field.refusal == nullptr ? absl::OkStatus()
                                    : absl::InvalidArgumentError(field.refusal);
  }
  return absl::InvalidArgumentError(
      absl::StrCat("uses an ONNX feature that is not allowed in Parley (export "
                   "the model again with parley.export_model): field ",
                   number, " of ", message));
}

// The schema has no recursive message, which bounds the depth of this walk.
absl::Status CheckFields(const google::protobuf::Message& message) {
  using google::protobuf::FieldDescriptor;
  const google::protobuf::Reflection& reflection = *message.GetReflection();
  const auto& unknown = reflection.GetUnknownFields(message);
  for (int i = 0; i < unknown.field_count(); ++i) {
    PARLEY_RETURN_IF_ERROR(CheckUndeclared(message.GetDescriptor()->name(),
                                           unknown.field(i).number()));
  }
  std::vector<const FieldDescriptor*> fields;
  reflection.ListFields(message, &fields);
  for (const FieldDescriptor* field : fields) {
    if (field->cpp_type() != FieldDescriptor::CPPTYPE_MESSAGE) continue;
    if (!field->is_repeated()) {
      PARLEY_RETURN_IF_ERROR(
          CheckFields(reflection.GetMessage(message, field)));
      continue;
    }
    for (int i = 0; i < reflection.FieldSize(message, field); ++i) {
      PARLEY_RETURN_IF_ERROR(
          CheckFields(reflection.GetRepeatedMessage(message, field, i)));
    }
  }
  return absl::OkStatus();
}

bool IsDefaultDomain(absl::string_view domain) {
  return domain.empty() || domain == "ai.onnx";
}

absl::Status CheckTensor(const onnx::Tensor& tensor) {
  if (tensor.data_location() == 0) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("has a tensor with external data, which is not allowed: ",
                   Printable(tensor.name())));
}

absl::Status CheckGraph(const onnx::Graph& graph) {
  static const auto& operators = *new absl::flat_hash_set<absl::string_view>(
      absl::StrSplit(kOperators, ' ', absl::SkipEmpty()));
  absl::flat_hash_set<absl::string_view> names;
  for (const onnx::Tensor& tensor : graph.initializer()) {
    if (!names.insert(tensor.name()).second) {
      return absl::InvalidArgumentError(absl::StrCat(
          "is damaged (export the model again): it has two tensors named ",
          Printable(tensor.name())));
    }
    PARLEY_RETURN_IF_ERROR(CheckTensor(tensor));
  }
  for (const onnx::Node& node : graph.node()) {
    if (!IsDefaultDomain(node.domain())) {
      return absl::InvalidArgumentError(absl::StrCat(
          "has a non-standard ONNX operator, which is not allowed: ",
          Printable(node.domain()), ".", Printable(node.op_type())));
    }
    if (!operators.contains(node.op_type())) {
      return absl::InvalidArgumentError(absl::StrCat(
          "has an operator that is not allowed: ", Printable(node.op_type())));
    }
    for (const onnx::Attribute& attribute : node.attribute()) {
      PARLEY_RETURN_IF_ERROR(CheckTensor(attribute.t()));
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status ApplyAllowList(onnx::Model* model) {
  PARLEY_RETURN_IF_ERROR(CheckFields(*model));
  model->DiscardUnknownFields();
  for (const onnx::OperatorSet& set : model->opset_import()) {
    if (!IsDefaultDomain(set.domain())) {
      return absl::InvalidArgumentError(
          absl::StrCat("imports the operator set ", Printable(set.domain()),
                       ", but only standard ONNX operators are allowed"));
    }
  }
  PARLEY_RETURN_IF_ERROR(CheckGraph(model->graph()));
  for (const onnx::TrainingInfo& step : model->training_info()) {
    PARLEY_RETURN_IF_ERROR(CheckGraph(step.algorithm()));
  }
  return absl::OkStatus();
}

}  // namespace parley

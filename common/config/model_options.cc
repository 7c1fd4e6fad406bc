#include "common/config/model_options.h"

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"

namespace parley {
namespace {

// The model refuses a name that it does not know.
std::string ActivationName(v1::Mlp::Activation activation) {
  return absl::AsciiStrToLower(v1::Mlp::Activation_Name(activation));
}

}  // namespace

DataFacts StatedFacts(const v1::Model& model) {
  const bool signs = TargetKindOf(model) == TargetKind::kSign;
  return {.features = model.features(),
          .classes = signs ? 2 : model.classes(),
          .image = {.channels = model.cnn().channels(),
                    .height = model.cnn().height(),
                    .width = model.cnn().width()}};
}

TargetKind TargetKindOf(const v1::Model& model) {
  switch (model.kind_case()) {
    case v1::Model::kPoisson:
    case v1::Model::kCox:
      return TargetKind::kReal;
    case v1::Model::kLogistic:
      return TargetKind::kSign;
    case v1::Model::kSoftmax:
    case v1::Model::kCnn:
    case v1::Model::kEmbeddingMlp:
      return TargetKind::kClass;
    case v1::Model::kMlp:
      return model.mlp().loss() == v1::Mlp::SQUARED ? TargetKind::kReal
                                                    : TargetKind::kClass;
    case v1::Model::kTrees:
      return model.trees().loss() == v1::Mlp::SQUARED ? TargetKind::kReal
                                                      : TargetKind::kClass;
    case v1::Model::kExported:  // the file tells them
      return model.has_classes() ? TargetKind::kClass : TargetKind::kReal;
    case v1::Model::kLinearRegression:
    case v1::Model::kCustom:
    case v1::Model::KIND_NOT_SET:
      return TargetKind::kReal;
  }
  return TargetKind::kReal;
}

bool LearnsTables(const v1::Model& model) {
  switch (model.kind_case()) {
    case v1::Model::kLinearRegression:
    case v1::Model::kLogistic:
    case v1::Model::kSoftmax:
    case v1::Model::kMlp:
    case v1::Model::kTrees:
      return true;
    default:
      return false;
  }
}

std::vector<std::string> ClassNamesOf(const v1::Model& model) {
  return {model.class_names().begin(), model.class_names().end()};
}

const std::string& DurationColumnOf(const v1::Model& model) {
  return model.has_cox() ? model.cox().time() : model.poisson().exposure();
}

DType DTypeOf(const v1::RunConfig& config) {
  return config.precision() == v1::FLOAT64 ? DType::kFloat64 : DType::kFloat32;
}

absl::StatusOr<ModelOptions> ModelOptionsOf(const v1::RunConfig& config,
                                            const DataFacts& facts) {
  const v1::Model& model = config.model();
  ModelOptions options;
  options.features = facts.features;
  switch (model.kind_case()) {
    case v1::Model::kLinearRegression:
      options.kind = "linear_regression";
      options.bias = model.linear_regression().bias();
      break;
    case v1::Model::kPoisson:
      options.kind = "poisson";
      options.bias = model.poisson().bias();
      options.exposure = !model.poisson().exposure().empty();
      break;
    case v1::Model::kCox:
      options.kind = "cox";
      break;
    case v1::Model::kLogistic:
      options.kind = "logistic";
      options.bias = model.logistic().bias();
      options.loss = model.logistic().loss() == v1::Logistic::EXPONENTIAL
                         ? "exponential"
                         : "logistic";
      break;
    case v1::Model::kSoftmax:
      options.kind = "softmax";
      options.bias = model.softmax().bias();
      options.classes = facts.classes;
      break;
    case v1::Model::kMlp:
      options.kind = "mlp";
      options.hidden = {model.mlp().hidden().begin(),
                        model.mlp().hidden().end()};
      options.activation = ActivationName(model.mlp().activation());
      if (model.mlp().loss() == v1::Mlp::SQUARED) {
        options.loss = "squared";
      } else {
        options.loss = "cross_entropy";
        options.classes = facts.classes;
      }
      break;
    case v1::Model::kCnn:
      if (facts.image.height == 0) {
        return absl::InvalidArgumentError(
            "the image shape for model.cnn is unknown: set model.cnn.channels, "
            "height and width, or use image data in data.train");
      }
      options.kind = "cnn";
      options.classes = facts.classes;
      options.hidden = {model.cnn().hidden().begin(),
                        model.cnn().hidden().end()};
      options.image_channels = facts.image.channels;
      options.image_height = facts.image.height;
      options.image_width = facts.image.width;
      for (const v1::Convolution& convolution : model.cnn().conv()) {
        options.convolutions.push_back({.channels = convolution.channels(),
                                        .kernel = convolution.kernel(),
                                        .padding = convolution.padding(),
                                        .pool = convolution.pool()});
      }
      break;
    case v1::Model::kEmbeddingMlp: {
      const v1::EmbeddingMlp& embedding = model.embedding_mlp();
      options.kind = "embedding_mlp";
      options.classes = facts.classes;
      options.hidden = {embedding.hidden().begin(), embedding.hidden().end()};
      options.activation = ActivationName(embedding.activation());
      options.vocabulary =
          embedding.has_vocabulary() ? embedding.vocabulary() : facts.classes;
      options.dimension = embedding.dimension();
      break;
    }
    case v1::Model::kTrees:  // TreeSettingsOf has its other options.
      options.kind = "trees";
      options.classes = facts.classes;
      break;
    case v1::Model::kExported:
      return absl::InvalidArgumentError(
          "expected a built-in model, got an exported model");
    case v1::Model::kCustom:
    case v1::Model::KIND_NOT_SET:
      return absl::InvalidArgumentError(
          "model.custom can only be run by your own training code, such as a "
          "Python client");
  }
  if (options.features < 1) {
    return absl::InvalidArgumentError(
        "the number of features is unknown: set model.features or data.train");
  }
  if (!DurationColumnOf(model).empty()) ++options.features;
  if (TargetKindOf(model) == TargetKind::kClass && options.classes < 2) {
    return absl::InvalidArgumentError(
        absl::StrCat("the model needs at least 2 classes, but data.train has ",
                     options.classes, ": set model.classes or use other data"));
  }
  return options;
}

std::vector<ElementRange> BuffersOf(const v1::RunConfig& config) {
  std::vector<ElementRange> buffers;
  int64_t next = 0;
  for (const v1::TensorSpec& tensor :
       config.model().custom().spec().tensors()) {
    if (tensor.merge() == v1::LOCAL) continue;
    const int64_t begin = next;
    next += TensorSpec{"", {tensor.shape().begin(), tensor.shape().end()}}
                .elements();
    if (tensor.merge() == v1::BUFFER) buffers.push_back({begin, next});
  }
  return buffers;
}

}  // namespace parley

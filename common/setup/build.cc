#include "common/setup/build.h"

#include <algorithm>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/step_schedule.h"
#include "common/onnx/exported_model.h"
#include "common/setup/exported_rules.h"
#include "common/setup/layout_check.h"
#include "common/setup/own_data.h"

namespace parley {
namespace {

PartitionOptions PartitionOptionsOf(const v1::Partition& partition) {
  PartitionOptions options;
  options.parts = partition.parts();
  switch (partition.kind_case()) {
    case v1::Partition::kDirichlet:
      options.kind = DirichletPartition{partition.dirichlet().alpha(),
                                        partition.dirichlet().min_rows()};
      break;
    case v1::Partition::kShards:
      options.kind = ShardPartition{partition.shards().per_part()};
      break;
    case v1::Partition::kPowerLaw:
      options.kind = PowerLawPartition{partition.power_law().exponent()};
      break;
    case v1::Partition::kIndexFile:
      options.kind = IndexFilePartition{partition.index_file().path()};
      break;
    case v1::Partition::kByColumn:
      options.kind = GroupPartition{};
      break;
    case v1::Partition::kFeatureShift:
      options.kind =
          FeatureShiftPartition{partition.feature_shift().strength(), {}};
      break;
    case v1::Partition::kConsecutive:
      options.kind = ConsecutivePartition{};
      break;
    case v1::Partition::kIid:
    case v1::Partition::KIND_NOT_SET:
      options.kind = IidPartition{};
      break;
  }
  return options;
}

struct Planned {
  DataPlan plan;
  PlannedData data;
};

absl::StatusOr<Planned> PlanTrain(const v1::RunConfig& config) {
  PARLEY_ASSIGN_OR_RETURN(DataPlan plan, DataPlanOf(config));
  PARLEY_RETURN_IF_ERROR(CheckImages(config, plan.source));
  PARLEY_ASSIGN_OR_RETURN(
      PlannedData data,
      PlanData(plan, LabelKindOf(config.model(), plan.source)));
  PARLEY_RETURN_IF_ERROR(
      CheckFacts(config, data.features, data.classes.classes()));
  const int64_t parts = static_cast<int64_t>(data.partition.size());
  if (parts != config.data().partition().parts()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "data.train has ", parts, " partitions, but data.partition.parts is ",
        config.data().partition().parts()));
  }
  return Planned{std::move(plan), std::move(data)};
}

// Maps the test set's labels to the model's classes as a client's own are.
template <typename T>
absl::StatusOr<Dataset<T>> LoadTestByName(const v1::RunConfig& config,
                                          DataSource test) {
  PARLEY_ASSIGN_OR_RETURN(const SourceTargets targets, LoadTargets(test));
  PARLEY_ASSIGN_OR_RETURN(const TargetMap map, MapOfOwn(config, test, targets));
  return LoadTestSet<T>(std::move(test), targets, map);
}

// The model refuses a name that it does not know.
std::string ActivationName(v1::Mlp::Activation activation) {
  return absl::AsciiStrToLower(v1::Mlp::Activation_Name(activation));
}

}  // namespace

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

template <typename T>
absl::StatusOr<std::unique_ptr<Model<T>>> MakeModelOf(
    const v1::RunConfig& config, const DataFacts& facts) {
  if (config.model().has_exported()) {
    if constexpr (std::is_same_v<T, float>) {
      return MakeExportedModel(config.model().exported().path());
    }
    return absl::InvalidArgumentError(
        "an exported model requires precision: FLOAT32");
  }
  PARLEY_ASSIGN_OR_RETURN(const ModelOptions options,
                          ModelOptionsOf(config, facts));
  return MakeModel<T>(options);
}
template absl::StatusOr<std::unique_ptr<Model<float>>> MakeModelOf(
    const v1::RunConfig&, const DataFacts&);
template absl::StatusOr<std::unique_ptr<Model<double>>> MakeModelOf(
    const v1::RunConfig&, const DataFacts&);

std::vector<ElementRange> BuffersOf(const v1::RunConfig& config,
                                    int64_t elements) {
  if (config.model().has_exported()) {
    return {{config.model().exported().learned(), elements}};
  }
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

std::optional<ExactProxOptions> ExactProxOptionsOf(
    const v1::LocalAlgorithm& local) {
  if (!local.has_exact_prox()) return std::nullopt;
  return ExactProxOptions{.log_lambda = local.exact_prox().log_lambda()};
}

std::optional<MarginLoss> MarginLossOf(const v1::RunConfig& config) {
  const v1::Model& model = config.model();
  if (!model.has_logistic() || model.logistic().bias() ||
      config.precision() != v1::FLOAT64) {
    return std::nullopt;
  }
  return model.logistic().loss() == v1::Logistic::EXPONENTIAL
             ? MarginLoss::kExponential
             : MarginLoss::kLogistic;
}

LocalSolverOptions SolverOptionsOf(const v1::LocalAlgorithm& local) {
  LocalSolverOptions options;
  options.momentum = local.momentum();
  options.weight_decay = local.weight_decay();
  options.proximal = local.proximal();
  options.clip_norm = local.clip_norm();
  if (local.has_adam_w()) {
    options.adam_w = AdamWOptions{.beta1 = local.adam_w().beta1(),
                                  .beta2 = local.adam_w().beta2(),
                                  .epsilon = local.adam_w().epsilon()};
  }
  switch (local.kind_case()) {
    case v1::LocalAlgorithm::kGd:
      options.full_batch = true;
      options.steps = local.gd().steps();
      break;
    case v1::LocalAlgorithm::kSgd:
      options.batch_size = local.sgd().batch_size();
      options.steps = local.sgd().steps();
      options.epochs = local.sgd().epochs();
      break;
    case v1::LocalAlgorithm::kNewton:
    case v1::LocalAlgorithm::kExactProx:
    case v1::LocalAlgorithm::KIND_NOT_SET:
      break;
  }
  return options;
}

bool HasClassWeights(const v1::LocalAlgorithm& local) {
  return local.class_weight() != v1::LocalAlgorithm::CLASS_WEIGHT_UNSPECIFIED ||
         local.class_weights_size() > 0;
}

absl::StatusOr<std::vector<double>> ClassWeightsOf(
    const v1::RunConfig& config, std::vector<int64_t> class_rows) {
  const v1::LocalAlgorithm& local = config.local();
  const int64_t classes = StatedFacts(config.model()).classes;
  if (local.class_weights_size() > 0) {
    if (local.class_weights_size() != classes) {
      return absl::InvalidArgumentError(absl::StrCat(
          "local.class_weights has ", local.class_weights_size(),
          " entries: must have one for each of the ", classes, " classes"));
    }
    return std::vector<double>(local.class_weights().begin(),
                               local.class_weights().end());
  }
  if (local.class_weight() != v1::LocalAlgorithm::BALANCED) {
    return std::vector<double>();
  }
  class_rows.resize(classes);
  double rows = 0, with_rows = 0;
  for (const int64_t count : class_rows) {
    rows += static_cast<double>(count);
    with_rows += count > 0 ? 1 : 0;
  }
  std::vector<double> weights;
  for (const int64_t count : class_rows) {
    weights.push_back(
        count == 0 ? 1 : rows / (with_rows * static_cast<double>(count)));
  }
  return weights;
}

double StepSizeOf(const v1::StepSize& step_size, int64_t round,
                  int64_t local_steps) {
  double eta = step_size.initial();
  if (step_size.has_over_steps() || step_size.has_loss_normalised()) {
    eta /= static_cast<double>(local_steps);
  }
  return ScheduledStepSize(eta, step_size, round);
}

absl::StatusOr<DataPlan> DataPlanOf(const v1::RunConfig& config) {
  if (!config.data().has_train()) {
    return absl::FailedPreconditionError(
        "the run file has no data.train: each client must supply its own data "
        "with --data");
  }
  DataPlan plan;
  plan.source = SourceOf(config, config.data().train(), "train");
  plan.class_names = ClassNamesOf(config.model());
  plan.partition = PartitionOptionsOf(config.data().partition());
  plan.held_out = config.data().held_out();
  plan.held_out_by_class = config.data().held_out_by_class();
  plan.held_out_column = config.data().held_out_by_column();
  plan.seed = config.seed();
  plan.stable_split = ProtectsRows(config);
  const std::string& unit = config.privacy().dp().unit_column();
  if (unit.empty()) return plan;
  auto* const csv = std::get_if<CsvOptions>(&plan.source.kind);
  if (csv == nullptr) {
    return absl::InvalidArgumentError(
        "privacy.dp.unit_column requires data.train.csv");
  }
  csv->unit = plan.held_out_column = unit;
  return plan;
}

bool ProtectsRows(const v1::RunConfig& config) {
  return config.privacy().has_dp() &&
         config.privacy().dp().unit() != v1::Dp::CLIENT;
}

absl::StatusOr<std::vector<int64_t>> TrainingRowsOf(
    const v1::RunConfig& config) {
  PARLEY_ASSIGN_OR_RETURN(const DataPlan plan, DataPlanOf(config));
  PARLEY_ASSIGN_OR_RETURN(
      const PlannedData planned,
      PlanData(plan, LabelKindOf(config.model(), plan.source)));
  std::vector<int64_t> training;
  for (size_t part = 0; part < planned.partition.size(); ++part) {
    const std::vector<int64_t> rows =
        plan.stable_split
            ? planned.partition[part]
            : SplitPart(plan, planned, static_cast<int64_t>(part)).first;
    training.insert(training.end(), rows.begin(), rows.end());
  }
  std::sort(training.begin(), training.end());
  return training;
}

absl::StatusOr<PlannedData> PlannedDataOf(const v1::RunConfig& config) {
  PARLEY_ASSIGN_OR_RETURN(Planned planned, PlanTrain(config));
  return std::move(planned.data);
}

absl::StatusOr<LabelHistogram> CountLabelsOf(const v1::RunConfig& config) {
  PARLEY_ASSIGN_OR_RETURN(const Planned planned, PlanTrain(config));
  return CountLabels(planned.data.partition, planned.data.targets);
}

template <typename T>
absl::StatusOr<PartData<T>> LoadPart(const v1::RunConfig& config,
                                     int64_t part) {
  PARLEY_ASSIGN_OR_RETURN(const Planned planned, PlanTrain(config));
  const int64_t parts = static_cast<int64_t>(planned.data.partition.size());
  if (part < 0 || part >= parts) {
    return absl::OutOfRangeError(absl::StrCat(
        "partition ", part, " does not exist: expected a number from 0 to ",
        parts - 1));
  }
  return LoadPart<T>(planned.plan, planned.data, part);
}

template <typename T>
absl::StatusOr<Partitioned<T>> LoadAllParts(const v1::RunConfig& config,
                                            Executor* executor) {
  PARLEY_ASSIGN_OR_RETURN(const Planned planned, PlanTrain(config));
  return LoadAllParts<T>(planned.plan, planned.data, executor);
}

template <typename T>
absl::StatusOr<Dataset<T>> LoadTest(const v1::RunConfig& config) {
  if (!config.data().has_test()) {
    return absl::FailedPreconditionError(
        "a test set is needed: set data.test in the run file");
  }
  DataSource test = SourceOf(config, config.data().test(), "test");
  PARLEY_RETURN_IF_ERROR(CheckImages(config, test));
  if (config.data().has_train()) {
    const DataSource source = SourceOf(config, config.data().train(), "train");
    PARLEY_RETURN_IF_ERROR(CheckSameLayout(source, test));
    PARLEY_ASSIGN_OR_RETURN(const SourceTargets train, LoadTargets(source));
    if (config.data().train().has_image_folder() ||
        config.data().test().has_image_folder()) {
      // The two sets number their labels independently.
      v1::RunConfig named = config;
      if (config.model().class_names().empty()) {
        named.mutable_model()->mutable_class_names()->Assign(
            train.labels.begin(), train.labels.end());
      }
      return LoadTestByName<T>(named, std::move(test));
    }
    PARLEY_ASSIGN_OR_RETURN(
        const TargetMap map,
        TargetMap::CreateFor(LabelKindOf(config.model(), source), train,
                             ClassNamesOf(config.model())));
    return LoadTestSet<T>(std::move(test), train, map);
  }
  return LoadTestByName<T>(config, std::move(test));
}

#define PARLEY_INSTANTIATE(T)                                                \
  template absl::StatusOr<PartData<T>> LoadPart(const v1::RunConfig&,        \
                                                int64_t);                    \
  template absl::StatusOr<Partitioned<T>> LoadAllParts(const v1::RunConfig&, \
                                                       Executor*);           \
  template absl::StatusOr<Dataset<T>> LoadTest(const v1::RunConfig&);
PARLEY_INSTANTIATE(float)
PARLEY_INSTANTIATE(double)
#undef PARLEY_INSTANTIATE

}  // namespace parley

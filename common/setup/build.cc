#include "common/setup/build.h"

#include <algorithm>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "common/setup/facts.h"
#include "common/setup/hooks.h"
#include "common/setup/layout_check.h"
#include "common/setup/own_data.h"
#include "common/setup/sources.h"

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

}  // namespace

template <typename T>
absl::StatusOr<std::unique_ptr<Model<T>>> MakeModelOf(
    const v1::RunConfig& config, const DataFacts& facts) {
  if (config.model().has_exported()) {
    if constexpr (std::is_same_v<T, float>) {
      return HooksOf<SetupHooks>().exported.make(
          config.model().exported().path());
    }
    return absl::InvalidArgumentError(
        "an exported model requires precision: FLOAT32");
  }
  if (const auto make = WorkloadModelOf(config).make_model) {
    if constexpr (std::is_same_v<T, float>) {
      return make(config, facts);
    }
    return absl::InvalidArgumentError(absl::StrCat(
        WorkloadOf(config).setting, " requires precision: FLOAT32"));
  }
  PARLEY_ASSIGN_OR_RETURN(const ModelOptions options,
                          ModelOptionsOf(config, facts));
  return MakeModel<T>(options);
}
template absl::StatusOr<std::unique_ptr<Model<float>>> MakeModelOf(
    const v1::RunConfig&, const DataFacts&);
template absl::StatusOr<std::unique_ptr<Model<double>>> MakeModelOf(
    const v1::RunConfig&, const DataFacts&);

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
  // The scores would be those of other rows than the file has.
  if (auto* csv = std::get_if<CsvOptions>(&test.kind))
    csv->refuses_unknown = csv->marks_imputed;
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

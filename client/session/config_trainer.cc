#include "client/session/config_trainer.h"

#include <type_traits>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/sdk/same_rows.h"
#include "client/session/hooks.h"
#include "client/session/site_workload.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/dp_target.h"
#include "common/config/first_rows.h"
#include "common/config/goals.h"
#include "common/config/local_options.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/config/weights_column.h"
#include "common/data/splits/stable_split.h"
#include "common/features/class_shares.h"
#include "common/features/dp_plan.h"
#include "common/features/personal.h"
#include "common/features/rules/validate.h"
#include "common/setup/build.h"
#include "common/setup/own_data.h"
#include "common/setup/start.h"
#include "common/wire/failure.h"

namespace parley {
namespace {

// For a client that has no rows in a run that protects whole clients. Failing
// at once would reveal that, but a failure to train yields an update of only
// noise.
class TrainerWithoutRows final : public Trainer {
 public:
  explicit TrainerWithoutRows(int64_t steps) : steps_(steps) {}

  // As with rows, so that max_local_steps applies alike.
  int64_t PlannedSteps() const override { return steps_; }
  absl::StatusOr<TrainResult> Train(const TrainTask&,
                                    ParameterVector&) override {
    return absl::FailedPreconditionError("the run selects no rows");
  }
  absl::StatusOr<TrainResult> Evaluate(const TrainTask&,
                                       const ParameterVector&) override {
    return absl::UnimplementedError("the run selects no rows");
  }

 private:
  const int64_t steps_;
};

// Returns the rows whose features the model can take, such as valid token IDs.
template <typename T>
Dataset<T> RowsThatFit(const Model<T>& model, Dataset<T> rows) {
  if (rows.rows() == 0 || model.CheckInputs(rows.All()).ok()) return rows;
  std::vector<int64_t> kept;
  for (int64_t i = 0; i < rows.rows(); ++i) {
    if (model.CheckInputs(rows.Slice(i, i + 1).All()).ok()) kept.push_back(i);
  }
  return rows.Select(kept);
}

// `own`: the client's, whose classes nobody else counts.
template <typename T>
absl::StatusOr<std::unique_ptr<Trainer>> MakeFor(const v1::RunConfig& config,
                                                 PartData<T> data, bool own) {
  PARLEY_ASSIGN_OR_RETURN(BuiltinTrainerOptions<T> options,
                          BuiltinOptionsOf<T>(config));
  // A failure would reveal something about the rows that the run selects.
  if (own && config.privacy().has_dp() && HasQuestion(config.data())) {
    data.train = RowsThatFit(*options.model, std::move(data.train));
    data.held_out = RowsThatFit(*options.model, std::move(data.held_out));
    if (!ProtectsRows(config) &&
        (data.train.rows() == 0 || !options.model->HasLoss(data.train.All()))) {
      return std::make_unique<TrainerWithoutRows>(options.solver.steps);
    }
  }
  options.train = std::move(data.train);
  options.held_out = std::move(data.held_out);
  if (own && HasClassWeights(config.local())) {
    data.class_rows =
        CountClassRows(options.model->target_kind(), config.model().classes(),
                       options.train.targets());
  }
  PARLEY_ASSIGN_OR_RETURN(options.solver.class_weights,
                          ClassWeightsOf(config, data.class_rows));
  if (own && config.local().pooled_classes() && !config.privacy().has_dp()) {
    if (options.solver.class_weights.size() > kMaxPooledClasses) {
      return absl::InvalidArgumentError(absl::StrCat(
          "BALANCED cannot pool the counts of over ", kMaxPooledClasses,
          " classes; list the weights in local.class_weights"));
    }
    options.pools_classes = true;
  }
  const bool aims_at_pooled =
      options.weighs_update || config.gossip().weights() == v1::Gossip::ROWS;
  if (aims_at_pooled && options.train.rows() > 0) {
    options.loss_classes = options.model->WeighClasses(options.train.All());
  }
  // A few rows matter little, and may lack a class by chance.
  constexpr int64_t kFewRows = 30;
  const bool must_count = own && aims_at_pooled && !SamplesClients(config) &&
                          !config.has_personal() &&
                          !config.privacy().has_dp() &&
                          !config.evaluation().only();
  if (must_count && options.train.rows() > kFewRows &&
      options.model->LosesTheClassOf(options.train.All())) {
    return absl::InvalidArgumentError(
        "all of this site's rows have one class, which the model's BatchNorm "
        "layers would hide by centring each batch; export the model with "
        "LayerNorm or GroupNorm, or train it with parley.torch.client");
  }
  // A fleet's rows change all the time, and with privacy.dp a refusal would
  // reveal something about them.
  if (!own || !RestsOnFirstRows(config) || ChecksIn(config) ||
      config.privacy().has_dp()) {
    return MakeBuiltinTrainer(std::move(options));
  }
  std::vector<uint64_t> hashes;
  AppendRowHashes(options.train, &hashes);
  AppendRowHashes(options.held_out, &hashes);
  PARLEY_ASSIGN_OR_RETURN(std::unique_ptr<Trainer> trainer,
                          MakeBuiltinTrainer(std::move(options)));
  return RequireSameRows(std::move(trainer), std::move(hashes));
}

template <typename T>
absl::StatusOr<std::unique_ptr<Trainer>> MakeFromMemory(
    const v1::RunConfig& config, const RowsInMemory& rows) {
  Examples<T> examples;
  examples.rows = static_cast<int64_t>(rows.targets.size());
  examples.features = rows.features;
  examples.dense.assign(rows.values.begin(), rows.values.end());
  examples.target.assign(rows.targets.begin(), rows.targets.end());
  SourceTargets targets;
  targets.features = rows.features;
  targets.values.assign(rows.targets.begin(), rows.targets.end());
  PARLEY_ASSIGN_OR_RETURN(PartData<T> data,
                          TakeOwn<T>(config, DataSource{ArraysOptions{}},
                                     std::move(examples), targets));
  return MakeFor<T>(config, std::move(data), /*own=*/true);
}

template <typename T>
absl::StatusOr<PartData<T>> LoadEdited(const std::string& own_data,
                                       v1::RunConfig config,
                                       const RowEdits& edits) {
  if (edits.trains_on_all) config.mutable_data()->clear_held_out();
  PARLEY_ASSIGN_OR_RETURN(PartData<T> data, LoadOwn<T>(own_data, config));
  if (edits.constants.empty()) return data;
  const Batch<T> rows = data.train.All();
  Examples<T> edited;
  edited.rows = rows.rows;
  edited.features = rows.features;
  edited.dense.assign(rows.dense, rows.dense + rows.rows * rows.features);
  edited.target.assign(rows.target, rows.target + rows.rows);
  edited.imputed.assign(data.train.imputed().begin(),
                        data.train.imputed().end());
  edits.SetConstants(edited);
  data.train = Dataset<T>(std::move(edited));
  return data;
}

template <typename T>
absl::StatusOr<std::unique_ptr<Trainer>> Make(const v1::RunConfig& config,
                                              std::optional<int32_t> part,
                                              const std::string& own_data,
                                              const RowEdits& edits) {
  if (own_data.empty()) {
    PARLEY_ASSIGN_OR_RETURN(PartData<T> data, LoadPart<T>(config, *part));
    return MakeFor<T>(config, std::move(data), /*own=*/false);
  }
  // The options may name hidden columns, so errors show only a data set's name,
  // or quote --data, which keeps it from being sent to the coordinator.
  const std::string& dataset = config.data().dataset();
  const bool hides = absl::StrContains(own_data, "ignore") ||
                     absl::StrContains(own_data, "use=");
  const std::string label =
      dataset.empty()
          ? absl::StrCat("--data ", hides ? QuoteValue(own_data) : own_data,
                         ": ")
          : absl::StrCat("data set \"", dataset, "\": ");
  absl::StatusOr<PartData<T>> data = LoadEdited<T>(own_data, config, edits);
  if (!data.ok()) {
    return WithText(data.status(),
                    absl::StrCat(label, data.status().message()));
  }
  if (const auto& check = HooksOf<SessionHooks>().tables.warnings) {
    PARLEY_ASSIGN_OR_RETURN(const Warnings warnings, check(own_data, config));
    for (const Warning& warning : warnings) LogWarning(label, warning.text);
  }
  return MakeFor<T>(config, *std::move(data), /*own=*/true);
}

void EvaluateOnAllRows(v1::RunConfig* config) {
  config->mutable_evaluation()->set_only(true);
  config->mutable_data()->clear_held_out();
}

// With one seed, SplitStably would hold out the same kinds of rows at all
// sites. A private run uses the seed for nothing else at a client.
void SplitRowsByClient(absl::string_view client, v1::RunConfig* config) {
  const v1::Dp& dp = config->privacy().dp();
  if (!ProtectsRows(*config) || !dp.unit_column().empty() || client.empty()) {
    return;
  }
  // Such a run may have begun with Parley 0.3, and must keep its held-out rows.
  if (dp.survey_share() > 0 && !dp.compose_survey()) return;
  config->set_seed(config->seed() + KeyOfId(client));
}

}  // namespace

template <typename T>
absl::StatusOr<BuiltinTrainerOptions<T>> BuiltinOptionsOf(
    const v1::RunConfig& config) {
  BuiltinTrainerOptions<T> options;
  PARLEY_ASSIGN_OR_RETURN(options.model,
                          MakeModelOf<T>(config, StatedFacts(config.model())));
  options.shares_moments = config.local().adam_w().share_moments();
  if (HasPersonalLayers(config) || options.shares_moments) {
    PARLEY_ASSIGN_OR_RETURN(
        options.spec,
        RunSpecOf(config, options.model->spec(), options.model->learned()));
  }
  options.ditto = config.personal().has_ditto();
  if (const auto settings = SiteWorkloadOf(WorkloadOf(config)).sum_settings) {
    SumSettings sums = settings(config);
    if constexpr (std::is_same_v<T, float>) {
      options.make_sums = std::move(sums.from_float32);
    } else {
      options.make_sums = std::move(sums.from_float64);
    }
    options.auxiliary = sums.auxiliary;
    options.weighted = !WeightsColumnOf(config).empty();
  }
  options.exact_prox = ExactProxOptionsOf(config.local());
  if (!options.make_sums)
    PARLEY_RETURN_IF_ERROR(
        HooksOf<SessionHooks>().tables.check_evaluable(config));
  options.margin_loss = MarginLossOf(config);
  options.loss_normalised = config.local().step_size().has_loss_normalised();
  options.solver = SolverOptionsOf(config.local());
  options.step_size = [step_size = config.local().step_size()](
                          int64_t round, int64_t local_steps) {
    return StepSizeOf(step_size, round, local_steps);
  };
  options.equal_steps = config.equal_steps();
  // Runs that an earlier release began have none of these.
  options.weighs_update = config.equal_steps() ||
                          config.local().pooled_classes() ||
                          config.aggregation().has_pooled();
  options.measures = Measures(config);
  options.seed = config.seed();
  options.start_loss = config.aggregation().has_q_fed_avg();
  options.initial_loss = NeedsFinalLoss(config);
  // The coordinator cannot see a loss grow in a single round.
  options.checks_loss = config.stop().rounds() == 1 &&
                        !config.data().has_train() && !config.has_personal() &&
                        !config.privacy().has_dp() && !options.start_loss &&
                        !config.local().has_lbfgs() && !config.has_faults();
  options.corrected = config.aggregation().has_scaffold();
  options.evaluate_on_train =
      config.evaluation().only() && config.data().held_out() == 0;
  if (ProtectsRows(config)) {
    PARLEY_ASSIGN_OR_RETURN(const DpPlan plan, PlanDp(config));
    options.private_steps = plan.steps;
    options.private_max_loss = MaxUnitLoss(config.privacy().dp());
  }
  return options;
}
template absl::StatusOr<BuiltinTrainerOptions<float>> BuiltinOptionsOf(
    const v1::RunConfig&);
template absl::StatusOr<BuiltinTrainerOptions<double>> BuiltinOptionsOf(
    const v1::RunConfig&);

absl::StatusOr<std::unique_ptr<Trainer>> MakeRowsTrainer(
    v1::RunConfig config, const RowsInMemory& rows, bool evaluate_only,
    absl::string_view client) {
  PARLEY_RETURN_IF_ERROR(CheckRun(config));
  SplitRowsByClient(client, &config);
  if (evaluate_only) EvaluateOnAllRows(&config);
  const size_t count = rows.targets.size();
  if (rows.features < 1 || count == 0 ||
      rows.values.size() / rows.features != count ||
      rows.values.size() % rows.features != 0) {
    return absl::InvalidArgumentError(
        absl::StrCat("expected one or more rows of ", rows.features,
                     " features, each with a target, got ", rows.values.size(),
                     " values and ", count, " targets"));
  }
  return DTypeOf(config) == DType::kFloat32
             ? MakeFromMemory<float>(config, rows)
             : MakeFromMemory<double>(config, rows);
}

absl::StatusOr<std::unique_ptr<Trainer>> MakeConfigTrainer(
    v1::RunConfig config, std::optional<int32_t> part,
    const std::string& own_data, bool evaluate_only, absl::string_view client,
    const RowEdits& edits) {
  PARLEY_RETURN_IF_ERROR(CheckRun(config));
  if (!own_data.empty()) SplitRowsByClient(client, &config);
  if (evaluate_only) EvaluateOnAllRows(&config);
  if (config.model().has_custom()) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the run uses the custom model \"", config.model().custom().name(),
        "\"; use a client that implements a trainer for it"));
  }
  if (own_data.empty() && !part) {
    return absl::FailedPreconditionError(
        "this client was assigned no partition of the run's data and has no "
        "local data; start it with --data");
  }
  return DTypeOf(config) == DType::kFloat32
             ? Make<float>(config, part, own_data, edits)
             : Make<double>(config, part, own_data, edits);
}

}  // namespace parley

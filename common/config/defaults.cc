#include "common/config/defaults.h"

#include <fnmatch.h>

#include <algorithm>
#include <cstdint>
#include <limits>
#include <vector>

#include "absl/strings/match.h"
#include "common/config/default_macros.h"
#include "common/config/hooks.h"
#include "common/config/local_options.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/config/stated_defaults.h"
#include "common/config/survey_needs.h"
#include "common/config/training_defaults.h"
#include "common/config/workload.h"

namespace parley {
namespace {

// As PyTorch names the buffers of its BatchNorm layers.
bool IsRunningStatistic(const std::string& tensor) {
  return absl::EndsWith(tensor, "running_mean") ||
         absl::EndsWith(tensor, "running_var");
}

v1::MergeRule MergeRuleOf(const v1::Custom& custom, const std::string& tensor) {
  for (const v1::MergeOf& merge : custom.merge()) {
    if (Matches(merge, tensor)) return merge.rule();
  }
  return IsRunningStatistic(tensor) ? v1::BUFFER : v1::MEAN;
}

bool HasLocalTensors(const v1::Custom& custom) {
  return std::ranges::any_of(custom.spec().tensors(), [&](const auto& tensor) {
    return tensor.merge() == v1::LOCAL ||
           MergeRuleOf(custom, tensor.name()) == v1::LOCAL;
  });
}

// Creates the messages that a run has even if its file omits them.
void AddImpliedMessages(v1::RunConfig* config) {
  v1::Data* data = config->mutable_data();
  if (data->has_train()) data->mutable_partition();
  config->mutable_evaluation();
  config->mutable_start();
  config->mutable_limits();
  if (!config->has_gossip()) {
    config->mutable_aggregation();
    config->mutable_cohort();
    config->mutable_wire();
    config->mutable_checkpoints();
  } else if (!config->gossip().has_exact_average()) {
    config->mutable_gossip()->mutable_topology();
  }
}

void OverrideForRounds(v1::RunConfig* config) {
  const bool custom = config->model().has_custom();
  v1::Evaluation* evaluation = config->mutable_evaluation();
  DEFAULT(evaluation, test_set,
          config->data().has_test() && !custom && !evaluation->custom() &&
              !HasPersonalLayers(*config));
  DEFAULT(evaluation, held_out,
          config->data().held_out() > 0 || evaluation->only());
  // Each evaluation by the clients uses privacy budget.
  if (config->privacy().has_dp() && evaluation->held_out()) {
    DEFAULT(evaluation, every, 0);
    if (config->has_gossip() && evaluation->every() > 0) {
      DEFAULT(config->mutable_gossip(), evaluate_average, true);
    }
  }
  if (evaluation->only()) DEFAULT(config->mutable_stop(), rounds, 1);
  if (custom) DefaultToZeros(config->mutable_start());

  if (NeedsSameClients(*config) && !config->has_gossip()) {
    DEFAULT_ENUM(config->mutable_cohort(), too_few, v1::Cohort::WAIT);
  }
  // These runs repeat a round whose evaluation was interrupted, and clients can
  // roll their state back by one round only.
  const bool repeats = evaluation->custom() || config->stop().has_patience() ||
                       config->checkpoints().has_best_by_metric();
  // The devices of earlier rounds have left, so those cannot be repeated. Nor
  // can the rounds that have changed LOCAL tensors.
  if (!config->has_gossip() &&
      (repeats || HasLocalTensors(config->model().custom()) ||
       config->has_privacy() || ChecksIn(*config))) {
    DEFAULT(config->mutable_checkpoints(), every, 1);
  }
}

void OverrideForLoop(v1::RunConfig* config) {
  if (config->model().kind_case() == v1::Model::KIND_NOT_SET ||
      (config->model().has_custom() &&
       config->model().custom().name().empty())) {
    config->mutable_model()->mutable_custom()->set_name("loop");
  }
  if (config->has_gossip()) return;
  // A site's loop cannot go back, and keeps only its latest two updates.
  DEFAULT(config->mutable_checkpoints(), every, 1);
  DEFAULT(config->mutable_limits(), staging_disk_bytes, int64_t{1} << 60);
  DEFAULT(config->mutable_limits(), max_weight, 1e15);
  DEFAULT(config->mutable_limits(), transfers, 16);
}

// Other texts have the context of data.train.
void OverrideTextContext(v1::RunConfig* config) {
  const v1::Text& train = config->data().train().text();
  if (!train.has_context()) return;
  if (config->data().test().has_text()) {
    DEFAULT(config->mutable_data()->mutable_test()->mutable_text(), context,
            train.context());
  }
  if (config->diagnostics().average_direction().probe().has_text()) {
    v1::AverageDirection* direction =
        config->mutable_diagnostics()->mutable_average_direction();
    DEFAULT(direction->mutable_probe()->mutable_text(), context,
            train.context());
  }
}

// Returns the fields that stay unset although run.proto states a default.
std::vector<absl::string_view> FieldsLeftUnset(const v1::RunConfig& config) {
  // The first is told apart from an explicit value. The others get their
  // defaults where they are read, because the hashes in stored runs lack them.
  std::vector<absl::string_view> fields = {
      "Csv.header", "SyntheticRegression.true_models", "Evaluation.measures",
      "Limits.unfit_seconds"};
  if (!config.data().has_train()) fields.emplace_back("Data.partition");
  // CompleteRun counts the parts in the data.
  if (const v1::Partition& partition = config.data().partition();
      partition.has_index_file() || partition.has_by_column()) {
    fields.emplace_back("Partition.parts");
  }
  if (config.diagnostics().average_direction().has_every()) {
    fields.emplace_back("AverageDirection.per_decade");
  }
  // Gossip refuses these, and its errors name only what the file sets.
  if (config.has_gossip()) {
    fields.insert(fields.end(), {"RunConfig.aggregation", "RunConfig.cohort",
                                 "RunConfig.wire", "RunConfig.checkpoints"});
  }
  if (config.gossip().has_exact_average()) {
    fields.emplace_back("Gossip.topology");
  }
  return fields;
}

void DeriveModel(v1::RunConfig* config) {
  v1::Model* const model = config->mutable_model();
  if (model->custom().has_spec() ||
      (model->has_custom() && WorkloadOf(*config).has_app)) {
    v1::ParameterSpec* spec = model->mutable_custom()->mutable_spec();
    DEFAULT_ENUM(spec, dtype, config->precision());
    for (v1::TensorSpec& tensor : *spec->mutable_tensors()) {
      DEFAULT_ENUM(&tensor, merge, MergeRuleOf(model->custom(), tensor.name()));
    }
  }
  if (model->has_custom()) return;
  if (config->data().columns_size() > 0 && !config->data().has_prepare()) {
    DEFAULT(model, features, config->data().columns_size());
  }
  if (const int64_t features = FeaturesOf(model->cnn()); features > 0) {
    DEFAULT(model, features, features);
  }
  if (model->class_names_size() > 0) {
    DEFAULT(model, classes, model->class_names_size());
  }
}

// Returns data.partition.parts within its range, so that an invalid number
// causes no errors in the fields that are derived from it.
int32_t ValidParts(const v1::RunConfig& config) {
  return std::clamp(config.data().partition().parts(), 1, 1'000'000);
}

void DeriveServer(v1::RunConfig* config) {
  const v1::Encoding encoding = config->precision() == v1::FLOAT64
                                    ? v1::ENCODING_FLOAT64
                                    : v1::ENCODING_FLOAT32;
  DEFAULT_ENUM(config->mutable_wire(), down, encoding);
  DEFAULT_ENUM(config->mutable_wire(), up, encoding);
  if (const double step_size = config->local().step_size().initial();
      config->aggregation().has_q_fed_avg() && step_size > 0) {
    DEFAULT(config->mutable_aggregation()->mutable_q_fed_avg(), lipschitz,
            1 / step_size);
  }
  const bool has_parts =
      config->data().has_train() && config->data().partition().has_parts();
  if (ChecksIn(*config) && (has_parts || !config->data().has_train())) {
    const int32_t asked = CheckInCohort(config->cohort());
    DEFAULT(config->mutable_cohort(), min,
            has_parts ? std::min(asked, ValidParts(*config)) : asked);
  } else if (has_parts) {
    DEFAULT(config->mutable_cohort(), min, ValidParts(*config));
  }
}

// Fills in the defaults that run.proto describes in words.
void DeriveDefaults(v1::RunConfig* config) {
  if (config->has_model()) DeriveModel(config);
  HooksOf<RunHooks>().derive_defaults(config);
  const v1::LocalAlgorithm& local = config->local();
  if (local.has_sgd() && local.sgd().length_case() == v1::Sgd::LENGTH_NOT_SET) {
    config->mutable_local()->mutable_sgd()->set_epochs(1);
  }
  if (!config->has_gossip()) DeriveServer(config);
  DeriveBestRound(config);
  if (config->gossip().has_clipped_gossip() &&
      !config->gossip().clipped_gossip().has_radius()) {
    DEFAULT(config->mutable_gossip()->mutable_clipped_gossip(), faulty, 1);
  }
  if (config->gossip().has_choco())
    DeriveConsensusStep(config->mutable_gossip()->mutable_choco());
  if (config->diagnostics().has_direction_gap()) {
    DEFAULT(config->mutable_diagnostics()->mutable_direction_gap(), centralized,
            local.has_gd() && WhyNotCentralized(local).empty());
  }
  if (config->privacy().has_dp()) {
    DEFAULT(config->mutable_privacy()->mutable_dp(), survey_share,
            DefaultSurveyShare(*config));
  }
}

}  // namespace

void FillDefaults(v1::RunConfig* config) {
  AddImpliedMessages(config);
  // These take the place of the defaults that run.proto states as values.
  HooksOf<RunHooks>().imply_settings(config);
  // An invalid run may select several, and its errors must be about that.
  for (const Workload& workload : AllWorkloads()) {
    if (workload.fill_defaults != nullptr && workload.is_selected(*config)) {
      workload.fill_defaults(config);
    }
  }
  if (config->has_loop()) OverrideForLoop(config);
  OverrideForTraining(config);
  OverrideForRounds(config);
  OverrideTextContext(config);

  v1::Limits* limits = config->mutable_limits();
  const bool limits_clients = limits->has_clients();
  FillStatedDefaults(config, FieldsLeftUnset(*config));
  if (!limits_clients) {
    limits->set_clients(std::max(limits->clients(), ValidParts(*config)));
  }
  DeriveDefaults(config);
}

int64_t FeaturesOf(const v1::Cnn& cnn) {
  int64_t features = 1;
  for (const int64_t extent : {cnn.channels(), cnn.height(), cnn.width()}) {
    if (extent < 1) return 0;
    features *= extent;
    if (features > std::numeric_limits<int32_t>::max()) return 0;
  }
  return features;
}

bool Matches(const v1::MergeOf& merge, const std::string& tensor) {
  return fnmatch(merge.tensors().c_str(), tensor.c_str(), 0) == 0;
}

}  // namespace parley

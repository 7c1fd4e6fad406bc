#include "common/config/goals.h"

#include <google/protobuf/descriptor.h>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/config/dp_target.h"
#include "common/config/workload.h"

namespace parley {
namespace {

using google::protobuf::FieldDescriptor;

const FieldDescriptor& FieldOf(const MeasureKind& kind) {
  const FieldDescriptor* const field =
      v1::Stop::descriptor()->FindFieldByName(kind.name);
  PARLEY_CHECK(field != nullptr);
  return *field;
}

}  // namespace

const std::vector<MeasureKind>& MeasureKinds() {
  using Kind = MeasureKind;
  static const auto& kinds = *new std::vector<Kind>{
      {.name = "accuracy", .of = Kind::kClasses, .always = true},
      {.name = "loss", .of = Kind::kAll, .lower = true, .always = true},
      {.name = "balanced_accuracy", .of = Kind::kClasses},
      {.name = "f1", .of = Kind::kClasses},
      {.name = "auc", .of = Kind::kClasses},
      {.name = "average_precision", .of = Kind::kClasses},
      {.name = "ece", .of = Kind::kClasses, .lower = true},
      {.name = "brier", .of = Kind::kClasses, .lower = true},
      {.name = "rmse", .of = Kind::kReals, .lower = true},
      {.name = "mae", .of = Kind::kReals, .lower = true},
      {.name = "r2", .of = Kind::kReals}};
  return kinds;
}

std::vector<const MeasureKind*> GoalsOf(const v1::Stop& stop) {
  std::vector<const MeasureKind*> goals;
  for (const MeasureKind& kind : MeasureKinds()) {
    if (stop.GetReflection()->HasField(stop, &FieldOf(kind))) {
      goals.push_back(&kind);
    }
  }
  return goals;
}

double NoiseMargin(const std::map<std::string, double>& found,
                   absl::string_view measure) {
  const auto noise = found.find(absl::StrCat(measure, kNoiseSuffix));
  return noise == found.end() ? 0 : 2 * noise->second;
}

const MeasureKind* ReachedGoal(const v1::Stop& stop,
                               const std::map<std::string, double>& found) {
  for (const MeasureKind* const goal : GoalsOf(stop)) {
    const auto measured = found.find(goal->name);
    if (measured == found.end()) continue;
    const double wanted =
        stop.GetReflection()->GetDouble(stop, &FieldOf(*goal));
    const double is = measured->second;
    const double margin = NoiseMargin(found, goal->name);
    if (goal->lower ? is + margin <= wanted : is - margin >= wanted)
      return goal;
  }
  return nullptr;
}

const MeasureKind* BestBy(const v1::RunConfig& config) {
  const std::string name = absl::AsciiStrToLower(
      v1::Checkpoints::Measure_Name(config.checkpoints().best_by()));
  for (const MeasureKind& kind : MeasureKinds()) {
    if (name == kind.name) return &kind;
  }
  return nullptr;
}

MeasureKind RankingMeasure(const v1::RunConfig& config) {
  if (config.checkpoints().has_best_by_metric()) {
    const v1::BestByMetric& metric = config.checkpoints().best_by_metric();
    return {.name = metric.name().c_str(),
            .of = MeasureKind::kAll,
            .lower = metric.lower_is_better()};
  }
  if (const MeasureKind* const by = BestBy(config)) return *by;
  return {
      .name = "loss", .of = MeasureKind::kAll, .lower = true, .always = true};
}

bool ChoosesBest(const v1::RunConfig& config) {
  const v1::Checkpoints& checkpoints = config.checkpoints();
  if (checkpoints.has_best()) return checkpoints.best();
  return checkpoints.has_best_by_metric() || BestBy(config) != nullptr ||
         config.stop().has_patience();
}

bool EvaluatesCentrally(const v1::RunConfig& config) {
  return config.evaluation().test_set() || config.evaluation().custom();
}

bool NeedsFinalLoss(const v1::RunConfig& config) {
  // Exact fits and trees have their loss from their own sums.
  const bool is_trained =
      WorkloadOf(config).answers == Workload::Answers::kUpdates;
  // These runs measure the logarithm of their loss, which may be far outside
  // the range of a double.
  const bool has_log_loss = config.diagnostics().has_direction_gap() ||
                            config.local().has_exact_prox();
  // A loop's rows have no end, and a private run's loss would need a budget.
  return is_trained && !has_log_loss && !HasEvaluation(config) &&
         !config.has_personal() && !config.has_loop() &&
         !config.privacy().has_dp();
}

void HideCoordinatorSettings(v1::RunConfig* config) {
  config->clear_site_files();
  if (config->has_choice()) config->mutable_choice()->clear_findings();
  if (config->has_loop()) config->mutable_loop()->clear_stall_seconds();
  if (config->data().has_train()) config->clear_describe();
  if (config->has_data() && !config->data().held_out_by_content()) {
    config->mutable_data()->clear_held_out_by_content();
  }
  if (config->privacy().has_dp()) {
    v1::Dp& dp = *config->mutable_privacy()->mutable_dp();
    if (!config->has_gossip()) dp.clear_start();  // Peers label the model.
    if (!dp.compose_survey()) dp.clear_compose_survey();
    if (MeasuresTarget(dp)) dp.clear_target();
  }
  if (config->stop().has_patience()) {
    config->mutable_stop()->clear_patience();
    // Without patience, `best: false` would conflict with best_by.
    config->mutable_checkpoints()->clear_best();
  }
  if (config->has_gossip()) {
    config->clear_cohort();
    config->clear_checkpoints();
    config->mutable_stop()->clear_wall_seconds();
    v1::Gossip& gossip = *config->mutable_gossip();
    if (!gossip.evaluate_average()) gossip.clear_evaluate_average();
    if (gossip.weights() == v1::Gossip::EQUAL) gossip.clear_weights();
  }
  if (!config->evaluation().custom()) return;
  config->mutable_evaluation()->clear_custom();
  config->mutable_checkpoints()->clear_best_by();
  config->mutable_checkpoints()->clear_best_by_metric();
  v1::Stop* const stop = config->mutable_stop();
  for (const MeasureKind* const goal : GoalsOf(*stop)) {
    stop->GetReflection()->ClearField(stop, &FieldOf(*goal));
  }
}

}  // namespace parley

#include "common/features/rules/local_rules.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "common/config/local_options.h"
#include "common/config/model_options.h"
#include "common/config/workload.h"

namespace parley {
namespace {

void CheckLossNormalised(const v1::RunConfig& config, Complaints& complaints) {
  const std::string path = "local.step_size.loss_normalised";
  const v1::Model& model = config.model();
  if (!model.has_logistic() || model.logistic().bias()) {
    complaints.Conflict(path, "requires model { logistic { bias: false } }");
  }
  if (config.precision() != v1::FLOAT64) {
    complaints.Conflict(path, "requires precision: FLOAT64");
  }
}

void CheckExactProx(const v1::RunConfig& config, Complaints& complaints) {
  const std::string path = "local.exact_prox";
  const v1::Model& model = config.model();
  if (!model.has_logistic() ||
      model.logistic().loss() != v1::Logistic::EXPONENTIAL ||
      model.logistic().bias()) {
    complaints.Conflict(
        path, "requires model { logistic { loss: EXPONENTIAL bias: false } }");
  }
  if (config.precision() != v1::FLOAT64) {
    complaints.Conflict(path, "requires precision: FLOAT64");
  }
}

void CheckLbfgs(const v1::RunConfig& config, Complaints& complaints) {
  const auto require = [&complaints](bool holds, absl::string_view what) {
    if (!holds)
      complaints.Conflict("local.lbfgs", absl::StrCat("requires ", what));
  };
  const v1::Model& model = config.model();
  const v1::LocalAlgorithm& local = config.local();
  require(model.has_linear_regression() || model.has_logistic() ||
              model.has_softmax(),
          "the model linear_regression, logistic or softmax");
  require(config.precision() == v1::FLOAT64, "precision: FLOAT64");
  require(!config.has_diagnostics(),
          "a run without `diagnostics`, which are about gradient descent");
  const v1::StepSize& step_size = local.step_size();
  require(local.gd().steps() <= 1 && step_size.initial() == 1 &&
              step_size.has_constant() && step_size.warmup_rounds() == 0,
          "one gradient in each round; remove local.gd and local.step_size");
  if (!config.has_gossip()) {
    const v1::Aggregation& aggregation = config.aggregation();
    require((aggregation.has_fed_avg() || aggregation.has_pooled() ||
             aggregation.has_uniform()) &&
                !aggregation.has_max_update_norm(),
            "the plain mean of the gradients; remove `aggregation`");
    return;
  }
  const v1::Gossip& gossip = config.gossip();
  require(gossip.has_exact_average() && !gossip.has_outer() &&
              gossip.average_every() == 0 &&
              !config.start().random().per_peer(),
          "that all peers have the same model; write gossip {}");
}

void CheckClassWeights(const v1::RunConfig& config, Complaints& complaints) {
  const v1::LocalAlgorithm& local = config.local();
  const bool listed = local.class_weights_size() > 0;
  const std::string path =
      listed ? "local.class_weights" : "local.class_weight";
  if (listed && local.class_weight() != 0) {
    complaints.Conflict(path, "must not be set with local.class_weight");
  }
  if (!HasClassWeights(local)) return;
  const v1::Model& model = config.model();
  // CheckCombinations refuses class weights for these.
  if (model.has_custom() || model.has_exported()) return;
  if (TargetKindOf(model) == TargetKind::kReal) {
    complaints.Conflict(path, "must not be set for a regression model");
  } else if (const int64_t classes = StatedFacts(model).classes;
             listed && classes > 0 && local.class_weights_size() != classes) {
    complaints.Conflict(
        path, absl::StrCat("has ", local.class_weights_size(),
                           " entries: must have one for each of the ", classes,
                           " classes"));
  }
}

void CheckRising(const std::string& path, Complaints& complaints,
                 const v1::StepSize::StepDecay& decay) {
  if (decay.at_rounds().empty()) {
    complaints.Missing(path, "must list at least one round");
  }
  for (int i = 1; i < decay.at_rounds_size(); ++i) {
    const std::string here = absl::StrCat(path, "[", i, "]");
    if (decay.at_rounds(i) > decay.at_rounds(i - 1) ||
        !complaints.InRange(here) ||
        !complaints.InRange(absl::StrCat(path, "[", i - 1, "]"))) {
      continue;
    }
    complaints.Conflict(
        here, absl::StrCat("is ", decay.at_rounds(i),
                           ": must be > the previous entry, which is ",
                           decay.at_rounds(i - 1)));
  }
}

void CheckServerSchedule(const v1::Aggregation& aggregation,
                         Complaints& complaints) {
  const std::string path = "aggregation.schedule";
  const v1::ServerSchedule& schedule = aggregation.schedule();
  if (schedule.has_step_decay()) {
    CheckRising(path + ".step_decay.at_rounds", complaints,
                schedule.step_decay());
  } else if (!schedule.has_over_rounds() && schedule.warmup_rounds() == 0) {
    complaints.Conflict(
        path, "has no effect: set over_rounds, step_decay or warmup_rounds");
  }
}

}  // namespace

void CheckLocalRules(const v1::RunConfig& config, Complaints& complaints) {
  if (config.aggregation().has_schedule()) {
    CheckServerSchedule(config.aggregation(), complaints);
  }
  // Such a model has its own way to train, and its own rules.
  if (!WorkloadOf(config).has_local) {
    return CheckClassWeights(config, complaints);
  }
  if (!config.has_local()) {
    if (!config.model().has_custom() && !config.evaluation().only()) {
      complaints.Missing("local", config.model().has_cox()
                                      ? "must have newton {}"
                                      : "must have gd or sgd, and step_size");
    }
    return;
  }
  const v1::LocalAlgorithm& local = config.local();
  if (local.has_newton()) return;  // Its module has the rules.
  if (local.has_lbfgs()) CheckLbfgs(config, complaints);
  CheckClassWeights(config, complaints);
  if (local.kind_case() == v1::LocalAlgorithm::KIND_NOT_SET) {
    complaints.Missing(
        "local",
        "a method, which is one of gd, sgd, lbfgs, exact_prox and newton");
  }
  if (local.has_exact_prox()) return CheckExactProx(config, complaints);
  if (!local.has_step_size()) {
    complaints.Missing("local.step_size", "set local.step_size.initial");
  }
  if (local.step_size().has_step_decay()) {
    CheckRising("local.step_size.step_decay.at_rounds", complaints,
                local.step_size().step_decay());
  }
  if (local.step_size().has_loss_normalised())
    CheckLossNormalised(config, complaints);
}

}  // namespace parley

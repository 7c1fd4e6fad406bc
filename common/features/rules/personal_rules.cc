#include "common/features/rules/personal_rules.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "common/config/run_queries.h"
#include "common/features/client_state.h"

namespace parley {
namespace {

// Reports the settings that `option` cannot be combined with.
struct PersonalConflicts {
  void operator()(bool present, absl::string_view setting,
                  absl::string_view why) const {
    if (!present) return;
    complaints.Conflict(
        option, absl::StrCat("cannot be combined with ", setting, ": ", why));
  }

  Complaints& complaints;
  std::string option;
};

void CheckKeptOptimizer(const v1::RunConfig& config, Complaints& complaints) {
  const PersonalConflicts refuse{complaints, "local.keep_optimizer_state"};
  if (config.local().momentum() == 0 && !config.local().has_adam_w()) {
    complaints.Conflict(refuse.option,
                        "requires local.momentum or local.adam_w: other local "
                        "optimizers have no state");
  }
  refuse(config.model().has_custom(), "model.custom",
         "your own code has the optimizer; in Python, keep it in task.state");
  if (config.has_gossip()) {
    complaints.Conflict(refuse.option,
                        "must not be set with gossip: use the momentum of the "
                        "gossip algorithm, which lasts across rounds");
  }
  refuse(config.privacy().has_dp(), "privacy.dp",
         "the coordinator names the state that a round starts from, and could "
         "learn about the data by repeating a round with another state");
}

void CheckDitto(const v1::RunConfig& config, Complaints& complaints) {
  const v1::LocalAlgorithm& local = config.local();
  const PersonalConflicts refuse{complaints, "personal.ditto"};
  refuse(HasPersonalLayers(config), "personal.tensors or personal.batch_norm",
         "its personal model is a whole one, pulled towards a whole shared "
         "model");
  refuse(config.model().has_custom(), "model.custom",
         "Parley cannot add the pull to your own code's steps; in Python, "
         "train a second model and keep it in task.state");
  refuse(local.has_exact_prox(), "local.exact_prox",
         "the personal model needs gradient steps; use gd or sgd");
  refuse(local.step_size().has_loss_normalised(),
         "local.step_size.loss_normalised",
         "that step size suits only the shared model");
  // Heavy-ball steps diverge on the penalty alone beyond this product.
  const double stable = 2 * (1 + local.momentum());
  const double pull = config.personal().ditto().pull();
  if (!local.has_adam_w() && !local.step_size().has_over_steps() &&
      pull * local.step_size().initial() >= stable) {
    complaints.Conflict(
        "personal.ditto.pull",
        absl::StrCat("is ", pull, ": must be < ",
                     stable / local.step_size().initial(),
                     ", or the personal model diverges with this step size"));
  }
}

void CheckPersonalLayers(const v1::RunConfig& config, Complaints& complaints) {
  const bool named = !config.personal().tensors().empty();
  const PersonalConflicts refuse{
      complaints, named ? "personal.tensors" : "personal.batch_norm"};
  const v1::Model& model = config.model();
  refuse(model.has_custom(), "model.custom",
         "give those tensors the rule LOCAL in model.custom.merge instead");
  if (config.personal().batch_norm() && !model.has_exported() &&
      !model.has_custom()) {
    complaints.Conflict("personal.batch_norm",
                        "requires model.exported: the built-in models have no "
                        "batch normalization layers");
  }
  constexpr char kNoWholeModel[] =
      "the coordinator has no whole model to evaluate; set data.held_out "
      "instead";
  refuse(config.evaluation().central(), "evaluation.test_set", kNoWholeModel);
  refuse(config.evaluation().custom(), "evaluation.custom", kNoWholeModel);
}

}  // namespace

void CheckPersonalRules(const v1::RunConfig& config, Complaints& complaints) {
  if (config.local().keep_optimizer_state()) {
    CheckKeptOptimizer(config, complaints);
  }
  if (!config.has_personal()) return;
  if (config.has_gossip()) {
    return complaints.Conflict(
        "personal",
        "must not be set with gossip: every peer already has a model of its "
        "own, and averages all of it");
  }
  if (!HasPersonalModels(config)) {
    return complaints.Missing("personal",
                              "must have ditto, tensors or batch_norm: true");
  }
  if (config.personal().has_ditto()) {
    CheckDitto(config, complaints);
  } else {
    CheckPersonalLayers(config, complaints);
  }
  const PersonalConflicts refuse{complaints, "personal"};
  refuse(!config.has_model() && config.has_describe(),
         "a run that only describes", "it has no model");
  refuse(config.evaluation().only(), "evaluation.only",
         "personal models belong to the run that trains them; use `parley "
         "evaluate` on a saved one");
  refuse(config.local().has_newton(), "local.newton",
         "the coordinator takes all steps; local.newton.intercept_per_site "
         "gives each site its own intercept");
  refuse(config.aggregation().has_scaffold(), "aggregation.scaffold",
         "if one client loses its state, SCAFFOLD resets the state of all, "
         "which would discard their personal models");
  refuse(ProtectsRows(config), "privacy.dp for rows",
         "such a client never trains without noise; privacy.dp.unit: CLIENT "
         "works");
}

}  // namespace parley

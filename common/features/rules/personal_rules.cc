#include "common/features/rules/personal_rules.h"

#include "absl/strings/str_cat.h"
#include "common/features/client_state.h"

namespace parley {
namespace {

void CheckPull(const v1::RunConfig& config, Complaints& complaints) {
  const v1::LocalAlgorithm& local = config.local();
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

}  // namespace

void CheckPersonalRules(const v1::RunConfig& config, Complaints& complaints) {
  const v1::LocalAlgorithm& local = config.local();
  // A custom model's clients may have their own optimizer.
  if (local.keep_optimizer_state() && local.momentum() == 0 &&
      !local.has_adam_w() && !config.model().has_custom()) {
    complaints.Conflict("local.keep_optimizer_state",
                        "requires local.momentum or local.adam_w: other local "
                        "optimizers have no state");
  }
  if (config.has_personal() && !HasPersonalModels(config)) {
    complaints.Missing("personal",
                       "must have ditto, tensors or batch_norm: true");
  }
  if (config.personal().has_ditto()) CheckPull(config, complaints);
  if (config.personal().batch_norm() && !config.model().has_exported() &&
      !config.model().has_custom()) {
    complaints.Conflict("personal.batch_norm",
                        "requires model.exported: the built-in models have no "
                        "batch normalization layers");
  }
}

}  // namespace parley

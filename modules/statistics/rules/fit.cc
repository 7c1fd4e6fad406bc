// local.newton: a regression that is fitted exactly.
#include "common/config/default_macros.h"
#include "common/config/workload.h"
#include "modules/statistics/rules/workloads.h"

namespace parley {
namespace {

void FillFitDefaults(v1::RunConfig* config) {
  DEFAULT_ENUM(config, precision, v1::FLOAT64);
  if (config->evaluation().only()) return;
  DEFAULT(config->mutable_stop(), rounds, 50);
  DEFAULT(config->mutable_evaluation(), every, 0);
  DefaultToZeros(config->mutable_start());
  if (config->has_gossip()) return;
  DEFAULT(config->mutable_checkpoints(), every, 1);
  DEFAULT(config->mutable_checkpoints(), best, false);
}

}  // namespace

Workload FitWorkload() {
  using Run = const v1::RunConfig&;
  return {.setting = kFitSetting,
          .is_selected = [](Run run) { return run.local().has_newton(); },
          .fill_defaults = FillFitDefaults,
          // Without a site, it would fit other data than the study has. Two
          // secure sums at nearly the same model would also reveal its share.
          .needs_same_sites = [](Run) { return true; },
          .answers = Workload::Answers::kSums,
          .coding = Workload::Coding::kReference,
          .accepts_start = false,
          // The limit applies to the fit and to each of its refits separately.
          .ends_itself = true,
          .is_exact_analysis = true,
          .analysis = v1::StudyPlan::FIT};
}

bool FitsExactly(const v1::RunConfig& config) {
  return config.local().has_newton() && !config.evaluation().only();
}

}  // namespace parley

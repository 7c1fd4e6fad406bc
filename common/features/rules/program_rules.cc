#include "common/features/rules/program_rules.h"

#include <string>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"

namespace parley {
namespace {

// Reports each of the settings that is present beside `option`.
struct Exclusion {
  void operator()(bool present, const std::string& setting) const {
    if (!present) return;
    complaints.Conflict(option,
                        absl::StrCat("cannot be combined with ", setting, why));
  }

  Complaints& complaints;
  std::string option;
  std::string why;
};

void CheckScaffold(const v1::RunConfig& config, Complaints& complaints) {
  const v1::LocalAlgorithm& local = config.local();
  Exclusion exclude{complaints, "aggregation.scaffold",
                    ": its control variates assume plain gradient steps"};
  exclude(local.momentum() != 0, "local.momentum");
  exclude(local.proximal() != 0, "local.proximal");
  exclude(local.has_clip_norm(), "local.clip_norm");
  exclude(local.has_adam_w(), "local.adam_w");
  exclude(local.has_exact_prox(), "local.exact_prox");
  exclude.why = ": the control variates would accumulate the rounding errors";
  exclude(config.wire().up() == v1::ENCODING_BFLOAT16 ||
              (config.precision() == v1::FLOAT64 &&
               config.wire().up() == v1::ENCODING_FLOAT32),
          "an upload encoding (wire.up) of lower precision than the model");
}

void CheckFedBuff(const v1::RunConfig& config, Complaints& complaints) {
  const v1::Cohort& cohort = config.cohort();
  Exclusion exclude{complaints, "aggregation.fed_buff",
                    ": asynchronous rounds do not wait for specific clients"};
  exclude(cohort.over_selection() > 0, "cohort.over_selection");
  exclude(cohort.deadline_seconds() > 0, "cohort.deadline_seconds");
  exclude(cohort.quorum() < 1, "cohort.quorum");
  exclude(cohort.too_few() == v1::Cohort::SKIP, "cohort.too_few: SKIP");
  exclude(cohort.too_few() == v1::Cohort::FAIL, "cohort.too_few: FAIL");
  exclude.why = ": its delayed updates can make a running variance negative";
  exclude(absl::c_any_of(config.model().custom().spec().tensors(),
                         [](const v1::TensorSpec& tensor) {
                           return tensor.merge() == v1::BUFFER;
                         }),
          "running statistics (tensors with merge: BUFFER)");
  exclude.why = ", which assumes that all updates start from the same model";
  exclude(config.diagnostics().has_direction_gap(),
          "diagnostics.direction_gap");
}

void CheckEvaluationOnly(const v1::RunConfig& config, Complaints& complaints) {
  if (!config.start().has_file() && !config.start().has_run()) {
    complaints.Conflict("evaluation.only",
                        "needs a model to evaluate: set start.run or "
                        "start.file");
  }
  const Exclusion exclude{complaints, "evaluation.only",
                          ": the clients evaluate once and do not train"};
  exclude(config.stop().rounds() > 1, "stop.rounds above 1");
  exclude(config.stop().has_patience(), "stop.patience");
  exclude(!config.evaluation().federated(), "evaluation.held_out: false");
  if (config.has_gossip()) {
    complaints.Conflict("evaluation.only",
                        "must not be set with gossip, which always trains");
  }
  exclude(!config.has_gossip() && !config.aggregation().has_fed_avg(),
          "an aggregation other than the default, fed_avg");
  exclude(config.diagnostics().has_direction_gap(),
          "diagnostics.direction_gap");
}

// A limit of 0 is one that is not set.
void CheckAtMost(const std::string& path, int64_t value,
                 const std::string& limit_path, int64_t limit,
                 Complaints& complaints) {
  if (limit > 0 && value > limit && complaints.InRange(path) &&
      complaints.InRange(limit_path)) {
    complaints.Conflict(path, absl::StrCat("is ", value, ": must be <= ",
                                           limit_path, ", which is ", limit));
  }
}

}  // namespace

void CheckProgramRules(const v1::RunConfig& config, Complaints& complaints) {
  if (config.evaluation().only()) CheckEvaluationOnly(config, complaints);
  if (config.has_gossip()) return;  // It refuses all the other settings.
  const v1::Cohort& cohort = config.cohort();
  CheckAtMost("cohort.min_to_continue", cohort.min_to_continue(), "cohort.min",
              cohort.min(), complaints);
  if (config.aggregation().has_scaffold()) CheckScaffold(config, complaints);
  if (!config.aggregation().has_fed_buff()) return;
  CheckFedBuff(config, complaints);
  const std::string path = "aggregation.fed_buff.size";
  const int64_t size = config.aggregation().fed_buff().size();
  CheckAtMost(path, size, "cohort.min", cohort.min(), complaints);
  CheckAtMost(path, size, "cohort.max", cohort.max(), complaints);
  CheckAtMost(path, size, "cohort.min_to_continue", cohort.min_to_continue(),
              complaints);
}

}  // namespace parley

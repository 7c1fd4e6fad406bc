#include "common/features/rules/program_rules.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"

namespace parley {
namespace {

void CheckEvaluationOnly(const v1::RunConfig& config, Complaints& complaints) {
  if (!config.start().has_file() && !config.start().has_run()) {
    complaints.Conflict("evaluation.only",
                        "needs a model to evaluate: set start.run or "
                        "start.file");
  }
  constexpr char kOnce[] = "the clients evaluate once and do not train";
  if (config.stop().rounds() > 1) {
    complaints.Incompatible("evaluation.only", "stop.rounds above 1", kOnce);
  }
  if (!config.evaluation().held_out()) {
    complaints.Incompatible("evaluation.only", "evaluation.held_out: false",
                            kOnce);
  }
}

void CheckFleet(const v1::RunConfig& config, Complaints& complaints) {
  constexpr char kPath[] = "cohort.check_in_seconds";
  if (config.cohort().max() == 0) {
    complaints.Missing("cohort.max",
                       "with cohort.check_in_seconds, set it to the number of "
                       "devices in a round");
  }
  if (NeedsSurvey(config)) {
    complaints.Incompatible(
        kPath, "a survey",
        absl::StrCat(
            "its clients must all be connected at once; ",
            NeedsColumnStatistics(config)
                ? "give each column in data.prepare.column a range (low and "
                  "high) or categories, and remove data.prepare.auto"
            : NeedsRowCount(config) ? "set privacy.dp.rows"
            : config.data().has_prepare()
                ? "set model.class_names or model.classes"
                : "set model.features and model.classes"));
  }
  if (config.privacy().has_secure_sum() && config.checkpoints().every() != 1) {
    complaints.Conflict("checkpoints.every",
                        "must be 1 with cohort.check_in_seconds and "
                        "privacy.secure_sum: devices leave after their round, "
                        "so its sum cannot be opened again");
  }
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
  if (ChecksIn(config)) CheckFleet(config, complaints);
  CheckAtMost("cohort.min_to_continue", cohort.min_to_continue(), "cohort.min",
              cohort.min(), complaints);
  if (!config.aggregation().has_fed_buff()) return;
  const std::string path = "aggregation.fed_buff.size";
  const int64_t size = config.aggregation().fed_buff().size();
  CheckAtMost(path, size, "cohort.min", cohort.min(), complaints);
  CheckAtMost(path, size, "cohort.max", cohort.max(), complaints);
  CheckAtMost(path, size, "cohort.min_to_continue", cohort.min_to_continue(),
              complaints);
}

}  // namespace parley

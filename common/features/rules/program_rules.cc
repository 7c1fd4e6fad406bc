#include "common/features/rules/program_rules.h"

#include <string>

#include "absl/strings/str_cat.h"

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
  if (!config.evaluation().federated()) {
    complaints.Incompatible("evaluation.only", "evaluation.held_out: false",
                            kOnce);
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

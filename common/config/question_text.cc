#include "common/config/question_text.h"

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/config/complaints.h"
#include "common/config/hooks.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"

namespace parley {
namespace {

std::string MethodOfRun(const v1::RunConfig& config) {
  const v1::Model& model = config.model();
  const std::string kind =
      model.kind_case() == v1::Model::KIND_NOT_SET ? "unknown" : KindOf(model);
  if (config.evaluation().only()) return "Evaluation of a model (" + kind + ")";
  if (!WorkloadOf(config).is_exact_analysis)
    return "Training of a model (" + kind + ")";
  return model.has_cox()        ? "Cox regression"
         : model.has_poisson()  ? "Poisson regression"
         : model.has_logistic() ? "Logistic regression"
                                : "Linear regression";
}

}  // namespace

std::string QuestionOf(const v1::RunConfig& config) {
  const v1::Data& data = config.data();
  std::vector<std::string> parts;
  if (Describes(config))
    parts.push_back(HooksOf<RunHooks>().description_title(config));
  if (HasModel(config)) parts.push_back(MethodOfRun(config));
  const std::string text = absl::StrJoin(parts, ". ");
  if (!data.formula().empty()) return absl::StrCat(text, ": ", data.formula());
  return data.outcome().empty()
             ? text
             : absl::StrCat(text, ", with the outcome ", data.outcome());
}

}  // namespace parley

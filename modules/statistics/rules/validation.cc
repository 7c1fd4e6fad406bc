// describe.validation: compares a column of predictions with the outcome.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "common/config/complaints.h"
#include "common/config/workload.h"
#include "modules/statistics/rules/workloads.h"
#include "modules/statistics/validation/risks.h"

namespace parley {
namespace {

constexpr int kMaxThresholds = 20;

std::vector<std::string> ValidatedColumns(const v1::Validation& settings) {
  if (settings.time().empty()) return {settings.prediction()};
  return {settings.prediction(), settings.time()};
}

void FillValidationDefaults(v1::RunConfig* config) {
  v1::Validation& settings = *config->mutable_describe()->mutable_validation();
  if (config->data().columns().empty() && !settings.prediction().empty()) {
    for (const std::string& name : ValidatedColumns(settings))
      config->mutable_data()->add_columns(name);
  }
  if (settings.thresholds().empty() && PredictsRisks(settings)) {
    for (const double threshold : {0.1, 0.2, 0.5})
      settings.add_thresholds(threshold);
  }
}

void CheckValidationRules(const v1::RunConfig& config, Complaints& complaints) {
  const std::string own = kValidationSetting;
  const v1::Describe& describe = config.describe();
  const v1::Validation& settings = describe.validation();
  const auto refuse = [&](bool present, const char* path, const char* why) {
    if (present) complaints.Incompatible(path, own, why);
  };
  refuse(config.has_model(), "model", "validate a model in a run of its own");
  refuse(config.data().has_train(), "data.train",
         "give parley validate a file for each site");
  refuse(config.data().has_prepare(), "data.prepare",
         "a model prepares its own columns");
  refuse(!settings.prediction().empty() &&
             !std::ranges::equal(config.data().columns(),
                                 ValidatedColumns(settings)),
         "data.columns",
         "it reads only the prediction, the time and the outcome");
  for (const auto& [path, present] :
       {std::pair("describe.by", !describe.by().empty()),
        std::pair("describe.categorical", !describe.categorical().empty()),
        std::pair("describe.survival", describe.has_survival()),
        std::pair("describe.weights", !describe.weights().empty()),
        std::pair("describe.correlations", describe.correlations())}) {
    refuse(present, path,
           "that setting belongs to Table 1, which takes a run of its own");
  }
  const auto require = [&](bool holds, const char* field,
                           absl::string_view what) {
    if (!holds)
      complaints.Conflict(absl::StrCat(own, ".", field), std::string(what));
  };
  complaints.NotEmpty(own + ".prediction", settings.prediction());
  require(!settings.has_horizon() || !settings.time().empty(), "horizon",
          "requires an outcome with a time");
  require(!settings.numeric() ||
              (settings.time().empty() && settings.classes().empty()),
          "numeric", "requires an outcome without a time or classes");
  require(settings.classes_size() != 1, "classes",
          "must list at least two labels");
  require(settings.thresholds().empty() || PredictsRisks(settings),
          "thresholds",
          "requires predicted risks: a binary outcome, or a horizon");
  require(settings.thresholds_size() <= kMaxThresholds, "thresholds",
          absl::StrCat("must have at most ", kMaxThresholds, " entries"));
}

}  // namespace

Workload ValidationWorkload() {
  return {.setting = kValidationSetting,
          .is_selected = Validates,
          .fill_defaults = FillValidationDefaults,
          .check = CheckValidationRules,
          .has_model = false,
          .selects_columns = true,
          .is_exact_analysis = true,
          .analysis = v1::StudyPlan::EVALUATION};
}

bool Validates(const v1::RunConfig& config) {
  return config.describe().has_validation();
}

DescribedRoles DescribedRolesOf(const v1::RunConfig& config) {
  const v1::Describe& describe = config.describe();
  return {{describe.survival().time(), describe.validation().time()},
          describe.validation().prediction()};
}

v1::RunConfig EvaluationOfPredictions(v1::RunConfig run) {
  run.clear_model();
  run.clear_evaluation();
  run.mutable_describe()->mutable_validation();
  return run;
}

}  // namespace parley

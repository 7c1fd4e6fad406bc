// Adds the workloads of statistics to run files.
#include "common/setup/hooks.h"

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/config/default_macros.h"
#include "common/config/hooks.h"
#include "common/features/descriptors/tables.h"
#include "modules/statistics/data/describe_data.h"
#include "modules/statistics/fit/fit_design.h"
#include "modules/statistics/rules/describe_rules.h"
#include "modules/statistics/rules/newton_rules.h"
#include "modules/statistics/rules/workloads.h"
#include "tools/modules/table.h"

namespace parley {
namespace {

Workload DescriptionWorkload() {
  return {.setting = kDescriptionSetting,
          .is_selected = DescribesOnly,
          .has_model = false,
          .is_exact_analysis = true};
}

void DeriveDescribe(v1::RunConfig* config) {
  if (!Describes(*config)) return;
  v1::Describe* const describe = config->mutable_describe();
  const v1::Prepare& prepare = config->data().prepare();
  DEFAULT(describe, min_rows, prepare.has_min_rows() ? prepare.min_rows() : 10);
  if (describe->has_survival() && describe->survival().time().empty()) {
    describe->mutable_survival()->set_time(config->model().cox().time());
  }
}

std::string DescriptionQuestion(const v1::RunConfig& config) {
  const auto after = [](const char* word, const std::string& column) {
    return column.empty() ? "" : word + column;
  };
  const v1::Describe& describe = config.describe();
  if (Validates(config)) {
    return "Validation of " + describe.validation().prediction() +
           after(" over ", describe.validation().time());
  }
  const std::string table =
      "Table 1" + after(" by ", describe.by()) +
      after(", weighted by ", describe.weights()) +
      (describe.correlations() ? ", with correlations" : "");
  if (!describe.has_survival()) return table;
  return absl::StrCat(table, ", and survival curves",
                      after(" over ", describe.survival().time()),
                      after(" by ", describe.survival().by()));
}

SumTraffic FitTraffic(const v1::RunConfig& config, int64_t model_bytes) {
  return {.bytes_down = model_bytes,
          .bytes_up = DerivativesBytes(FitShapeOf(config))};
}

}  // namespace

void StatisticsModule::AddTo(RunHooks& hooks) {
  hooks.workloads.insert(
      hooks.workloads.end(),
      {FitWorkload(), DescriptionWorkload(), ValidationWorkload()});
  hooks.features.emplace_back(kName, [](std::vector<features::Feature>& all) {
    InsertBefore("local.step_size", {features::NewtonFeature()}, all);
    InsertBefore("aggregation", features::FitFeatures(), all);
    InsertBefore("messages", features::DescribeFeatures(), all);
    InsertBefore("messages", features::ValidationFeatures(), all);
  });
  hooks.derive_defaults = DeriveDescribe;
  hooks.data_rules.push_back(CheckDescribeRules);
  hooks.method_rules.push_back(CheckNewtonRules);
  hooks.description_title = DescriptionQuestion;
}

void StatisticsModule::AddTo(SetupHooks& hooks) {
  hooks.workloads[kFitSetting] = {.traffic = FitTraffic};
  hooks.check_features = CheckFitSize;
  hooks.describe_train = DescribeTrain;
}

}  // namespace parley

#include "modules/tables/question/question.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/config/weights_column.h"
#include "common/config/workload.h"
#include "common/data/csv/syntax.h"
#include "modules/tables/expressions/formula.h"
#include "modules/tables/question/column_model.h"
#include "modules/tables/question/column_predictor.h"

namespace parley {
namespace {

CsvLeniency LeniencyOf(const v1::RunConfig& config) {
  const TargetKind kind = TargetKindOf(config.model());
  CsvLeniency leniency = {.numeric_features = !config.data().has_prepare()};
  if (kind == TargetKind::kReal) return leniency;
  leniency.class_names = ClassNamesOf(config.model());
  std::ranges::sort(leniency.class_names);
  leniency.classes = kind == TargetKind::kSign ? 2 : config.model().classes();
  return leniency;
}

// Makes a row incomplete if it lacks the prediction that the weights come from.
// A weight such as ifelse(treated, 1, ps / (1 - ps)) would otherwise keep those
// rows in one group only. A definition with is.na() or several models decides
// itself.
void RequirePredictionOfWeights(const std::string& weights, CsvOptions& csv) {
  std::set<std::string> inputs = {weights};
  std::vector<std::string> predictions;
  for (size_t i = csv.derived.size(); i-- > 0;) {
    const auto& [name, definition] = csv.derived[i];
    if (!inputs.contains(name)) continue;
    if (csv.models.contains(name)) {
      predictions.push_back(name);
      continue;
    }
    if (FindCall(definition, "is.na") != nullptr) return;
    for (const std::string& input : ColumnsOf(definition)) inputs.insert(input);
  }
  if (predictions.size() == 1) csv.required.push_back(predictions[0]);
}

}  // namespace

absl::Status ApplyQuestion(const v1::RunConfig& config, CsvOptions& csv) {
  const v1::Data& data = config.data();
  csv.outcome_column = data.outcome();
  csv.where.reset();
  csv.derived.clear();
  csv.models.clear();
  csv.required.clear();
  csv.lenient.reset();
  csv.keeps_none = KeepsNone(config);
  if (!data.where().empty()) {
    PARLEY_ASSIGN_OR_RETURN(csv.where, ParseSyntax(data.where()));
  }
  for (const v1::DerivedColumn& column : data.derive()) {
    PARLEY_ASSIGN_OR_RETURN(Syntax syntax, ParseSyntax(column.expression()));
    if (const Syntax* const call = FindCall(syntax, "predict")) {
      PARLEY_ASSIGN_OR_RETURN(const v1::ColumnModel model,
                              DecodeColumnModel(column.model()));
      PARLEY_ASSIGN_OR_RETURN(
          csv.models[column.name()],
          MakeColumnPredictor(model, call->args.size(), csv.site));
    }
    csv.derived.emplace_back(column.name(), std::move(syntax));
  }
  if (!data.formula().empty()) {
    PARLEY_ASSIGN_OR_RETURN(const Formula formula,
                            ParseFormula(data.formula()));
    for (auto& column : DerivedColumnsOf(formula)) {
      csv.derived.push_back(std::move(column));
    }
    csv.required = RequiredColumnsOf(formula);
  }
  // A description counts the rows that lack the outcome.
  if (!data.outcome().empty() && HasModel(config)) {
    csv.required.push_back(data.outcome());
  }
  // As in a fit, a row without a weight is incomplete.
  if (!config.describe().weights().empty() && !HasModel(config))
    csv.required.push_back(config.describe().weights());
  RequirePredictionOfWeights(
      HasModel(config) ? WeightsColumnOf(config) : config.describe().weights(),
      csv);
  if (Validates(config)) {
    csv.required.assign(data.columns().begin(), data.columns().end());
    const std::string& outcome =
        data.outcome().empty() ? csv.target : data.outcome();
    if (!outcome.empty()) csv.required.push_back(outcome);
  }
  // A description also counts missing values, so a site's skip_missing is for
  // models only.
  if (!HasModel(config) && !data.has_train()) csv.skip_missing = false;
  if (config.privacy().has_dp() && csv.HasQuestion()) {
    csv.lenient = LeniencyOf(config);
  }
  return absl::OkStatus();
}

}  // namespace parley

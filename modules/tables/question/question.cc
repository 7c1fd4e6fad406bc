#include "modules/tables/question/question.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/config/weights_column.h"
#include "common/config/workload.h"
#include "common/data/csv/syntax.h"
#include "common/setup/own_data_form.h"
#include "common/setup/positive_class.h"
#include "modules/tables/csv/csv_rows.h"
#include "modules/tables/expressions/formula.h"
#include "modules/tables/prepare/formula_columns.h"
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
  if (WorkloadOf(config).selects_columns) {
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

absl::Status PutOutcomeReferenceFirst(v1::RunConfig& config) {
  const v1::Data& data = config.data();
  if (data.outcome().empty() ||
      TargetKindOf(config.model()) == TargetKind::kReal)
    return absl::OkStatus();
  const absl::StatusOr<Formula> formula = ParseFormula(data.formula());
  const absl::StatusOr<Expression> outcome = CheckExpression(
      formula.ok()
          ? formula->outcome
          : Syntax{.kind = Syntax::Kind::kName, .text = data.outcome()},
      ValidDerivedColumns(data));
  if (!outcome.ok() || outcome->reference.empty()) return absl::OkStatus();
  std::vector<std::string> names = ClassNamesOf(config.model());
  if (names.empty()) {
    while (std::ssize(names) < std::max<int64_t>(config.model().classes(), 2))
      names.push_back(absl::StrCat(names.size()));
  }
  std::optional<size_t> place = FindLabel(names, outcome->reference);
  if (const auto truth = TruthOf(outcome->reference);
      !place && truth && names == std::vector<std::string>{"0", "1"}) {
    names = {"FALSE", "TRUE"};
    place = *truth ? 1 : 0;
  }
  if (!place) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the outcome has no level \"", Printable(outcome->reference),
        "\" to use as the reference"));
  }
  if (*place == 0) return absl::OkStatus();
  std::rotate(names.begin(), names.begin() + *place,
              names.begin() + *place + 1);
  config.mutable_model()->mutable_class_names()->Assign(names.begin(),
                                                        names.end());
  return absl::OkStatus();
}

absl::Status CheckOwnColumnOrder(const v1::RunConfig& config,
                                 const std::string& own_data) {
  const v1::Data& data = config.data();
  if (!config.model().has_exported() || !data.columns().empty() ||
      !data.by_name() || data.has_train() || data.has_prepare()) {
    return absl::OkStatus();
  }
  PARLEY_ASSIGN_OR_RETURN(auto kind, ReadOwnDataForm(own_data));
  auto* const csv = std::get_if<CsvOptions>(&kind);
  if (csv == nullptr) return absl::OkStatus();
  csv->group = data.held_out_by_column();
  PARLEY_RETURN_IF_ERROR(ApplyQuestion(config, *csv));
  PARLEY_ASSIGN_OR_RETURN(const CsvRows in_file, CsvRows::Open(*csv));
  csv->by_name = true;
  PARLEY_ASSIGN_OR_RETURN(const CsvRows sorted, CsvRows::Open(*csv));
  if (in_file.FeatureColumns() == sorted.FeatureColumns()) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      "the order in which the exported model takes the CSV columns is unknown "
      "(by default they would be sorted by name): list them in the model's "
      "order in the run file, as data { columns: [...] }");
}

}  // namespace parley

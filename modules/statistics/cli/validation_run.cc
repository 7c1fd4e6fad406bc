#include "modules/statistics/cli/validation_run.h"

#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "modules/governance/rules/run_needs.h"
#include "modules/statistics/fit/baselines.h"
#include "modules/tables/expressions/expression.h"
#include "modules/tables/expressions/formula.h"
#include "modules/tables/expressions/functions.h"
#include "modules/tables/question/column_model.h"

namespace parley {
namespace {

absl::Status CheckNoEntry(const Formula& formula) {
  if (!formula.entry) return absl::OkStatus();
  return absl::InvalidArgumentError(
      R"(a validation has no delayed entry; for rows that start at time 0, validate 'Surv(time, event) ~ predict("RUN", type = "link")')");
}

// Removes the calls that only order an outcome's labels. They would make a
// label that the model does not know a missing value, which a site cannot
// refuse.
Syntax WithAllLabels(const Syntax& outcome) {
  if (!outcome.IsCall("factor") && !outcome.IsCall("relevel")) return outcome;
  const auto args = MatchArguments(
      outcome, outcome.IsCall("factor") ? "x levels" : "x ref", 1);
  return args.ok() ? WithAllLabels(*(*args)["x"]) : outcome;
}

// Does the same for an outcome of the form factor(x, levels = ...) == "event",
// whose levels become the validation's classes.
Syntax OutcomeToValidate(const Syntax& outcome, v1::Validation& settings) {
  const Syntax test = ParseOrName(
      Deparse(outcome.IsCall("I") && outcome.args.size() == 1 ? outcome.args[0]
                                                              : outcome));
  if (!test.IsCall("==") || test.args[1].kind != Syntax::Kind::kText ||
      !test.args[0].IsCall("factor"))
    return WithAllLabels(outcome);
  std::vector<std::string> levels =
      LevelsOf(CheckExpression(test.args[0]).value_or(Expression()));
  if (levels.size() < 2 || std::erase(levels, test.args[1].text) == 0)
    return outcome;
  levels.push_back(test.args[1].text);
  settings.mutable_classes()->Assign(levels.begin(), levels.end());
  return WithAllLabels(test.args[0]);
}

void SetPrediction(v1::DerivedColumn column, v1::RunConfig& config) {
  column.set_name(kPredictionColumn);
  *config.mutable_data()->add_derive() = std::move(column);
  config.mutable_describe()->mutable_validation()->set_prediction(
      kPredictionColumn);
}

}  // namespace

std::string ColumnWithValue(const Syntax& value, v1::RunConfig& config) {
  if (value.kind == Syntax::Kind::kName) return value.text;
  v1::DerivedColumn& column = *config.mutable_data()->add_derive();
  column.set_expression(Deparse(ParseOrName(Deparse(value))));
  column.set_name(column.expression());
  return column.name();
}

absl::Status ValidateSavedModel(const SavedModel& model,
                                const std::string& label, v1::RunConfig& config,
                                bool same_rows) {
  const v1::RunConfig& part = model.part();
  v1::Data& data = *config.mutable_data();
  v1::Validation& settings = *config.mutable_describe()->mutable_validation();
  Formula response;
  if (part.data().formula().empty()) {
    response.outcome = NameSyntax(part.data().outcome().empty()
                                      ? part.data().test().csv().target()
                                      : part.data().outcome());
    if (part.model().has_cox())
      response.time = NameSyntax(part.model().cox().time());
  } else {
    PARLEY_ASSIGN_OR_RETURN(response, ParseFormula(part.data().formula()));
  }
  PARLEY_RETURN_IF_ERROR(CheckNoEntry(response));
  if (data.outcome().empty() && !response.outcome.text.empty()) {
    PARLEY_ASSIGN_OR_RETURN(const Syntax outcome,
                            model.Translate(response.outcome, config));
    const bool is_event = label.empty() && settings.classes().empty() &&
                          part.model().positive_class().empty() &&
                          (response.time || !model.Labels().empty());
    data.set_outcome(ColumnWithValue(same_rows ? outcome
                                     : is_event
                                         ? OutcomeToValidate(outcome, settings)
                                         : WithAllLabels(outcome),
                                     config));
  }
  if (response.time && settings.time().empty()) {
    PARLEY_ASSIGN_OR_RETURN(const Syntax time,
                            model.Translate(*response.time, config));
    settings.set_time(ColumnWithValue(time, config));
  }
  if (!same_rows && data.where().empty() && !part.data().where().empty()) {
    PARLEY_ASSIGN_OR_RETURN(
        const Syntax where,
        model.Translate(ParseOrName(part.data().where()), config));
    data.set_where(Deparse(where));
  }

  PredictionKind kind = {.link = response.time && !settings.has_horizon(),
                         .label = label};
  if (settings.has_horizon()) kind.horizon = settings.horizon();
  PARLEY_ASSIGN_OR_RETURN(const size_t event, model.OutputOf(kind));
  std::vector<std::string> labels = model.Labels();
  settings.set_numeric(labels.empty() && !response.time);
  if (!labels.empty()) std::swap(labels[event], labels.back());
  if (settings.classes().empty() &&
      labels != std::vector<std::string>{"0", "1"})
    settings.mutable_classes()->Assign(labels.begin(), labels.end());
  PARLEY_ASSIGN_OR_RETURN(v1::DerivedColumn column,
                          model.Prediction(kind, config));
  if (kind.link && !StrataWithinSites(part.data().formula()).empty()) {
    PARLEY_ASSIGN_OR_RETURN(v1::ColumnModel sent,
                            DecodeColumnModel(column.model()));
    sent.add_warnings(kStrataIgnored);
    column.set_model(EncodeColumnModel(sent));
  }
  SetPrediction(std::move(column), config);
  return absl::OkStatus();
}

absl::Status ValidateExpression(const std::string& formula,
                                v1::RunConfig& config) {
  PARLEY_ASSIGN_OR_RETURN(const Syntax whole, ParseSyntax(formula));
  if (!whole.IsCall("~") || whole.args.size() != 2) {
    return absl::InvalidArgumentError(
        "a model must have the form OUTCOME ~ PREDICTION, such as died ~ "
        "plogis(-5 + 0.06 * age)");
  }
  PARLEY_ASSIGN_OR_RETURN(
      const Formula response,
      ParseFormula(Deparse(
          MakeCall("~", {whole.args[0], NameSyntax(kPredictionColumn)}))));
  PARLEY_RETURN_IF_ERROR(CheckNoEntry(response));
  config.mutable_data()->set_outcome(ColumnWithValue(response.outcome, config));
  if (response.time)
    config.mutable_describe()->mutable_validation()->set_time(
        ColumnWithValue(*response.time, config));
  v1::DerivedColumn column;
  column.set_expression(Deparse(whole.args[1]));
  SetPrediction(std::move(column), config);
  return absl::OkStatus();
}

}  // namespace parley

#include "modules/statistics/cli/validation_run.h"

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/match.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "modules/governance/rules/run_needs.h"
#include "modules/statistics/fit/baselines.h"
#include "modules/tables/expressions/expression.h"
#include "modules/tables/expressions/formula.h"
#include "modules/tables/expressions/functions.h"
#include "modules/tables/prepare/formula_columns.h"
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

// Adds the calls in `x` that declare the labels of a column, by their text.
void FindDeclarations(const Syntax& x, std::map<std::string, Syntax>& calls) {
  for (const Syntax& arg : x.args) FindDeclarations(arg, calls);
  if (x.IsCall("factor") && x.args.size() > 1 &&
      x.args[0].kind == Syntax::Kind::kName &&
      CheckExpression(x).value_or(Expression()).type == Expression::Type::kText)
    calls.emplace(Deparse(x), x);
}

// Returns `value`, but `instead` in the rows whose label `factor` lacks.
Syntax UnlessUndeclared(const Syntax& factor, Syntax value, Syntax instead) {
  const Syntax has_label = MakeCall("!", {MakeCall("is.na", {factor.args[0]})});
  return MakeCall("ifelse",
                  {MakeCall("&", {MakeCall("is.na", {factor}), has_label}),
                   std::move(instead), std::move(value)});
}

// Sets data.outcome so that a label that the model does not know reaches the
// site's check, also through `filter`. `written` is the outcome in the model's
// formula, and `outcome` its translation.
void SetCheckedOutcome(const Syntax& written, Syntax outcome, bool is_event,
                       std::optional<Syntax>& filter, v1::RunConfig& config) {
  v1::Data& data = *config.mutable_data();
  v1::Validation& settings = *config.mutable_describe()->mutable_validation();
  std::map<std::string, Syntax> factors;
  // A study's plan covers only the expressions that it states.
  if (!config.has_study()) FindDeclarations(outcome, factors);
  // Classes match in any case, but == does not, so the check below is better.
  outcome = is_event && factors.empty() ? OutcomeToValidate(outcome, settings)
                                        : WithAllLabels(outcome);

  const std::string event = Printable(Deparse(written), 150),
                    other = "not " + event;
  const bool is_condition =
      is_event && settings.classes().empty() &&
      CheckExpression(outcome).value_or(Expression()).type ==
          Expression::Type::kLogical;
  Syntax checked = outcome;
  if (is_condition)
    checked =
        MakeCall("ifelse", {outcome,
                            {.kind = Syntax::Kind::kText, .text = event},
                            {.kind = Syntax::Kind::kText, .text = other}});
  bool hides_labels = false;
  for (const auto& [text, factor] : factors) {
    if (filter && absl::StrContains(Deparse(*filter), text))
      filter = UnlessUndeclared(factor, *filter, ParseOrName("TRUE"));
    if (!absl::StrContains(Deparse(outcome), text)) continue;
    checked = UnlessUndeclared(factor, checked, factor.args[0]);
    hides_labels = true;
  }
  // A number cannot be mixed with the labels of a column that this run derives.
  if (!hides_labels ||
      (!is_condition &&
       !CheckExpression(checked, ValidDerivedColumns(data)).ok()))
    return data.set_outcome(ColumnWithValue(outcome, config));
  if (is_condition) {
    settings.add_classes(other);
    settings.add_classes(event);
  }
  v1::DerivedColumn& column = *data.add_derive();
  column.set_name(written.kind == Syntax::Kind::kName ? event + " (checked)"
                                                      : event);
  column.set_expression(Deparse(checked));
  data.set_outcome(column.name());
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
  std::optional<Syntax> filter;
  if (!same_rows && data.where().empty() && !part.data().where().empty()) {
    PARLEY_ASSIGN_OR_RETURN(
        filter, model.Translate(ParseOrName(part.data().where()), config));
  }
  std::vector<std::string> warnings;
  if (data.outcome().empty() && !response.outcome.text.empty()) {
    PARLEY_ASSIGN_OR_RETURN(const Syntax outcome,
                            model.Translate(response.outcome, config));
    const bool is_event = label.empty() && settings.classes().empty() &&
                          part.model().positive_class().empty() &&
                          (response.time || !model.Labels().empty());
    if (same_rows) {
      data.set_outcome(ColumnWithValue(outcome, config));
    } else {
      SetCheckedOutcome(response.outcome, outcome, is_event, filter, config);
      std::map<std::string, Syntax> unchecked;
      if (config.has_study())
        FindDeclarations(WithAllLabels(outcome), unchecked);
      if (!unchecked.empty())
        warnings.emplace_back(
            "the outcome's labels are not fully checked under a study's plan: "
            "an unknown label may count as missing, or as a known one that "
            "differs only in case; compare the labels with parley describe");
    }
  }
  if (response.time && settings.time().empty()) {
    PARLEY_ASSIGN_OR_RETURN(const Syntax time,
                            model.Translate(*response.time, config));
    settings.set_time(ColumnWithValue(time, config));
  }
  if (filter) data.set_where(Deparse(*filter));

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
  if (kind.link && !StrataWithinSites(part.data().formula()).empty())
    warnings.emplace_back(kStrataIgnored);
  if (!warnings.empty()) {
    PARLEY_ASSIGN_OR_RETURN(v1::ColumnModel sent,
                            DecodeColumnModel(column.model()));
    sent.mutable_warnings()->Add(warnings.begin(), warnings.end());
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

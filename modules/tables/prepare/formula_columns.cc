#include "modules/tables/prepare/formula_columns.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "modules/tables/csv/csv_evaluator.h"
#include "modules/tables/prepare/categories.h"
#include "modules/tables/prepare/column_summarizer.h"
#include "modules/tables/prepare/declared.h"
#include "modules/tables/prepare/level_order.h"

namespace parley {
namespace {

absl::Status Unusable(const FormulaVariable& variable, absl::string_view why) {
  return absl::InvalidArgumentError(
      absl::StrCat("the formula's variable ", variable.label, " ", why));
}

// Returns the levels of a logical column that has `word`, such as "Yes".
std::vector<std::string> TruthLevels(const std::string& word) {
  std::vector<std::string> levels = {word.size() > 3 ? "false" : "no",
                                     word.size() > 3 ? "true" : "yes"};
  for (std::string& level : levels) {
    if (absl::ascii_isupper(word[1])) absl::AsciiStrToUpper(&level);
    if (absl::ascii_isupper(word[0])) level[0] = absl::ascii_toupper(level[0]);
  }
  return levels;
}

// Returns the levels in their order. Sets how `fitted` matches values to them.
std::vector<std::string> OrderedLevels(std::vector<std::string> known,
                                       const v1::PrepareColumn& as,
                                       FittedColumn& fitted) {
  v1::PreparedText& text = *fitted.prepared.mutable_text();
  if (known.empty()) {
    std::vector<std::string> levels(text.text().begin(), text.text().end());
    // Numerals that the survey found to be text come from a frame's strings.
    SortLevels(levels, /*are_texts=*/!as.has_text() && !text.others());
    fitted.SortAsDeclared(levels);
    return levels;
  }
  // R drops a level that no row has. That is certain only if none is withheld.
  const Categories reported(text);
  if (!text.text().empty() && !text.others()) {
    std::erase_if(known, [&reported](const std::string& level) {
      return !reported.Find(TableCell::Read(level));
    });
  }
  v1::PrepareColumn declared;
  declared.mutable_text()->mutable_categories()->Assign(known.begin(),
                                                        known.end());
  text = PrepareDeclared(declared).text();
  const Categories all(text);
  for (std::string& level : known) {
    level = text.text(all.Find(TableCell::Read(level)).value_or(0));
  }
  return known;
}

absl::Status FinishFactor(const FormulaVariable& variable,
                          const std::string& reference,
                          const std::vector<std::string>& levels,
                          v1::PreparedText& text) {
  if (levels.empty()) {
    return Unusable(variable,
                    "has no known level; sites do not report a value that is "
                    "in fewer than min_rows of their rows, so list the levels "
                    "with factor(x, levels = c(...))");
  }
  if (levels.size() == 1 && !text.others()) {
    return Unusable(variable,
                    absl::StrCat("has only the level ",
                                 QuoteValue(Printable(levels[0], 40)),
                                 " in the rows that are used: remove it"));
  }
  text.mutable_text()->Assign(levels.begin(), levels.end());
  const std::optional<int> first =
      reference.empty() ? 0 : Categories(text).Find(TableCell::Read(reference));
  if (!first && !text.others()) {
    return Unusable(variable,
                    absl::StrCat("has no level \"", Printable(reference, 40),
                                 "\" to use as the reference"));
  }
  // The reference may be too rare to be reported.
  text.set_reference(first ? levels[*first] : reference);
  if (first) text.mutable_text()->DeleteSubrange(*first, 1);
  return absl::OkStatus();
}

absl::Status FinishSpline(const FormulaVariable& variable,
                          FittedColumn& fitted) {
  const SplineArguments& spline = *variable.spline;
  // The survey's figures are approximate, so they are rounded to be readable.
  const double digits = 2 - std::floor(std::log10(fitted.high - fitted.low));
  const auto rounded = [digits](double x) {
    const double power = std::pow(10, std::abs(digits));
    return digits < 0 ? std::round(x / power) * power
                      : std::round(x * power) / power;
  };
  std::vector<double> knots = spline.knots;
  while (std::ssize(knots) + 1 < spline.degrees &&
         fitted.quantiles.rows() > 0) {
    knots.push_back(rounded(fitted.quantiles.At(
        static_cast<double>(knots.size() + 1) / spline.degrees)));
  }
  const bool bounded = !spline.boundary.empty();
  knots.insert(knots.begin(),
               bounded ? spline.boundary[0] : rounded(fitted.low));
  knots.push_back(bounded ? spline.boundary[1] : rounded(fitted.high));
  if (std::ssize(knots) != spline.degrees + 1 ||
      !std::ranges::all_of(knots, [](double x) { return std::isfinite(x); }) ||
      std::ranges::adjacent_find(knots, std::greater_equal()) != knots.end()) {
    return Unusable(
        variable,
        "does not get distinct, ascending knots from the quantiles and the "
        "range that the sites report, which leaves out their most extreme "
        "values: give both knots = c(...) and Boundary.knots = c(...)");
  }
  fitted.prepared.mutable_number()->mutable_knots()->Assign(knots.begin(),
                                                            knots.end());
  return absl::OkStatus();
}

}  // namespace

std::vector<DerivedColumn> ValidDerivedColumns(const v1::Data& data) {
  std::vector<DerivedColumn> derived;
  for (int i = 0; i < std::min(data.derive_size(), kMaxDerivedColumns); ++i) {
    const auto syntax = ParseSyntax(data.derive(i).expression());
    const auto value =
        syntax.ok() ? CheckExpression(*syntax, derived) : syntax.status();
    if (value.ok()) derived.push_back({data.derive(i).name(), *value});
  }
  return derived;
}

absl::StatusOr<FormulaColumns> FormulaColumns::Create(const v1::Data& data) {
  FormulaColumns columns;
  PARLEY_ASSIGN_OR_RETURN(columns.formula_, ParseFormula(data.formula()));
  const Formula& formula = columns.formula_;
  const std::vector<DerivedColumn> derived = ValidDerivedColumns(data);
  for (const auto& [name, syntax] : DerivedColumnsOf(formula)) {
    PARLEY_ASSIGN_OR_RETURN(const Expression value,
                            CheckExpression(syntax, derived));
    PARLEY_RETURN_IF_ERROR(CheckCsvTexts(value, /*keeps_none=*/true));
  }
  for (const FormulaVariable& variable : formula.variables) {
    PARLEY_ASSIGN_OR_RETURN(Expression value,
                            CheckExpression(variable.value, derived));
    if (variable.spline && (value.is_factor || !LevelsOf(value).empty())) {
      return Unusable(variable, "needs a number, not a factor");
    }
    columns.values_.push_back(std::move(value));
  }
  PARLEY_ASSIGN_OR_RETURN(const Expression outcome,
                          CheckExpression(formula.outcome, derived));
  if (outcome.type != Expression::Type::kLogical) {
    columns.outcome_levels_ = LevelsOf(outcome);
  }
  return columns;
}

v1::PrepareColumn FormulaColumns::Implied(size_t variable,
                                          const v1::Privacy& privacy) const {
  v1::PrepareColumn column;
  column.set_name(formula_.variables[variable].column);
  const std::vector<std::string> levels = LevelsOf(values_[variable]);
  if (const auto& spline = formula_.variables[variable].spline) {
    // Asking for the median makes the sites report their histograms.
    const bool asks = std::ssize(spline->knots) + 1 < spline->degrees &&
                      !privacy.has_dp() && !privacy.has_secure_sum();
    column.mutable_number()->set_missing(asks ? v1::PrepareNumber::MEDIAN
                                              : v1::PrepareNumber::MEAN);
  } else if (!levels.empty() && privacy.has_dp()) {
    column.mutable_text()->mutable_categories()->Assign(levels.begin(),
                                                        levels.end());
  } else if (!levels.empty() || values_[variable].is_factor ||
             values_[variable].type == Expression::Type::kText) {
    column.mutable_text()->set_most(ColumnSummarizer::kMaxReported);
  } else if (values_[variable].type != Expression::Type::kField) {
    column.mutable_number();  // Otherwise -Inf would count as a text.
  }
  return column;
}

absl::Status FormulaColumns::Finish(const v1::PrepareColumn& as,
                                    FittedColumn& fitted) const {
  const auto variable = std::ranges::find(formula_.variables, as.name(),
                                          &FormulaVariable::column);
  if (variable == formula_.variables.end()) {
    return absl::InvalidArgumentError(
        absl::StrCat("column ", as.name(), " is not in the formula"));
  }
  if (formula_.IsInterceptOnly()) fitted.note.clear();
  if (!fitted.prepared.has_text() && !fitted.is_text && fitted.truth.empty()) {
    if (!fitted.prepared.has_number()) {
      return Unusable(*variable, absl::StrCat("cannot be used: ", fitted.note));
    }
    return variable->spline ? FinishSpline(*variable, fitted)
                            : absl::OkStatus();
  }
  const Expression& value = values_[variable - formula_.variables.begin()];
  std::vector<std::string> known =
      fitted.truth.empty() ? LevelsOf(value) : TruthLevels(fitted.truth);
  if (!fitted.truth.empty()) fitted.SortAsDeclared(known);
  const bool complete = !known.empty();
  if (!complete) {
    known.assign(as.text().categories().begin(), as.text().categories().end());
  }
  // No site reports a level, but the column is not dropped for that.
  if (fitted.is_text && !fitted.prepared.has_text()) fitted.note.clear();
  const std::vector<std::string> levels =
      OrderedLevels(std::move(known), as, fitted);
  v1::PreparedText& text = *fitted.prepared.mutable_text();
  if (complete) text.set_others(false);
  return FinishFactor(
      *variable,
      value.reference.empty() ? as.text().reference() : value.reference, levels,
      text);
}

}  // namespace parley

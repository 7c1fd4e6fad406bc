#include "modules/tables/question/lacking_variables.h"

#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "common/data/spelling.h"
#include "modules/tables/csv/csv_columns.h"
#include "modules/tables/csv/csv_rows.h"
#include "modules/tables/expressions/formula.h"

namespace parley {
namespace {

// Adds the file's columns without whose value `x` is certainly missing. Only
// the first `derived` derived columns exist for `x`.
void AddNeededColumns(const Syntax& x, const CsvOptions& csv, size_t derived,
                      std::set<std::pair<size_t, std::string>>& seen,
                      std::set<std::string>& columns) {
  if (x.kind == Syntax::Kind::kName) {
    while (derived > 0 && csv.derived[derived - 1].first != x.text) --derived;
    if (derived == 0) {
      columns.insert(x.text);
    } else if (seen.emplace(derived, x.text).second) {
      AddNeededColumns(csv.derived[derived - 1].second, csv, derived - 1, seen,
                       columns);
    }
    return;
  }
  // These can have a value although an argument is missing.
  static constexpr const char* kTolerant[] = {"is.na", "%in%", "&",      "|",
                                              "pmin",  "pmax", "predict"};
  if (absl::c_linear_search(kTolerant, x.text)) return;
  for (size_t i = 0; i < x.args.size(); ++i) {
    const std::string& name = x.arg_names[i];
    if (!x.IsCall("ifelse") || name == "test" || (i == 0 && name.empty()))
      AddNeededColumns(x.args[i], csv, derived, seen, columns);
  }
}

// The answer must not depend on the filter or on the values of an expression,
// with which an analyst could ask whether one person exists.
bool LacksVariable(CsvOptions csv, const std::string& variable) {
  csv.maker = nullptr;
  csv.where.reset();
  csv.auxiliary.clear();
  csv.skip_missing = false;
  csv.columns = csv.required = {variable};
  if (const auto rows = CsvRows::Open(csv); !rows.ok())
    return IsNoSuchColumn(rows.status());
  std::set<std::pair<size_t, std::string>> seen;
  std::set<std::string> needed;
  AddNeededColumns({.kind = Syntax::Kind::kName, .text = variable}, csv,
                   csv.derived.size(), seen, needed);
  csv.without_target = true;
  csv.derived.clear();
  csv.duration.clear();
  csv.target.clear();
  csv.outcome_column.clear();
  return absl::c_any_of(needed, [&csv](const std::string& column) {
    csv.columns = csv.required = {column};
    absl::StatusOr<CsvRows> rows = CsvRows::Open(csv);
    return rows.ok() && !rows->Next().value_or(true);
  });
}

// Returns a factor's reference, or else 0.
Syntax ConstantFor(const std::string& column, const v1::Prepare& prepare) {
  for (const v1::PreparedColumn& as : prepare.prepared()) {
    if (as.name() != column || !as.has_text()) continue;
    return {.kind = Syntax::Kind::kText, .text = as.text().reference()};
  }
  return {};
}

}  // namespace

std::vector<std::string> ReplaceLackingVariables(const v1::RunConfig& config,
                                                 CsvOptions& csv) {
  const v1::Newton& newton = config.local().newton();
  if (newton.lacking() == 0 || config.evaluation().only()) return {};
  const absl::StatusOr<Formula> formula = ParseFormula(config.data().formula());
  if (!formula.ok()) return {};
  std::vector<std::string> columns;
  for (const FormulaVariable& x : formula->variables)
    columns.push_back(x.column);
  std::erase_if(columns, [&](const std::string& column) {
    return NameKey(column) == NameKey(newton.weights()) ||
           NameKey(column) == NameKey(newton.cluster()) ||
           !LacksVariable(csv, column);
  });
  // The filter must not see the constants, so it is derived before them.
  if (csv.where && !columns.empty()) {
    const std::string name = absl::StrCat("(", Deparse(*csv.where), ")");
    csv.derived.emplace_back(name, *csv.where);
    csv.where = Syntax{.kind = Syntax::Kind::kName, .text = name};
  }
  for (const std::string& column : columns) {
    csv.derived.emplace_back(column,
                             ConstantFor(column, config.data().prepare()));
  }
  return columns;
}

}  // namespace parley

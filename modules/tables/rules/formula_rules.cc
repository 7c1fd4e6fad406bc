#include "modules/tables/rules/formula_rules.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "common/data/spelling.h"
#include "modules/tables/expressions/formula.h"
#include "modules/tables/prepare/formula_columns.h"
#include "modules/tables/prepare/formula_design.h"

namespace parley {
namespace {

constexpr char kFormulaPath[] = "data.formula";
constexpr char kContradictsFormula[] = "contradicts data.formula: remove it";

void CheckFormulaModel(const Formula& formula, const v1::RunConfig& config,
                       Complaints& complaints) {
  const v1::Model& model = config.model();
  if (model.kind_case() == v1::Model::KIND_NOT_SET) return;
  if (formula.time.has_value() != model.has_cox()) {
    complaints.Conflict(kFormulaPath,
                        model.has_cox()
                            ? "must begin with Surv(time, event) for model.cox"
                            : "has Surv(), which requires model.cox");
  } else if (model.cox().time() != TimeColumn(formula)) {
    complaints.Conflict("model.cox.time", kContradictsFormula);
  }
  const auto check_bias = [&](const auto& kind) {
    if (!kind.has_bias() || kind.bias() == formula.intercept) return;
    complaints.Conflict(absl::StrCat("model.", KindOf(model), ".bias"),
                        absl::StrCat(kContradictsFormula,
                                     "; \"- 1\" leaves out the intercept"));
  };
  check_bias(model.linear_regression());
  check_bias(model.logistic());
  check_bias(model.poisson());
  check_bias(model.softmax());
}

void CheckFormulaColumn(const FormulaColumns& columns,
                        const v1::RunConfig& config, int index,
                        Complaints& complaints) {
  const Formula& formula = columns.formula();
  const v1::PrepareColumn& column = config.data().prepare().column(index);
  const std::string path = absl::StrCat("data.prepare.column[", index, "]");
  const auto variable = std::ranges::find(formula.variables, column.name(),
                                          &FormulaVariable::column);
  if (variable == formula.variables.end()) {
    return complaints.Conflict(
        path + ".name", absl::StrCat("is \"", column.name(),
                                     "\": must be a variable of data.formula"));
  }
  const v1::PrepareColumn implied =
      columns.Implied(variable - formula.variables.begin(), config.privacy());
  if (implied.kind_case() != v1::PrepareColumn::KIND_NOT_SET &&
      implied.kind_case() != column.kind_case()) {
    complaints.Conflict(path, absl::StrCat("must have ", KindOf(implied),
                                           " {} for ", variable->label));
  }
  if (column.number().log() || column.number().indicator()) {
    complaints.Incompatible(
        path + (column.number().log() ? ".number.log" : ".number.indicator"),
        kFormulaPath, "the formula alone determines the terms");
  }
  if (!config.has_privacy() || !config.data().prepare().prepared().empty()) {
    return;
  }
  if (variable->spline && !variable->spline->HasAllKnots()) {
    complaints.Incompatible(
        kFormulaPath, "privacy",
        "sites then report no quantiles or range, so give both knots = c(...) "
        "and Boundary.knots = c(...)",
        absl::StrCat("with ", variable->label));
  }
  if (config.privacy().has_dp() && column.has_text() &&
      column.text().categories().empty()) {
    complaints.Incompatible(kFormulaPath, "privacy.dp",
                            "sites then report no values, so list them with "
                            "factor(x, levels = c(...))",
                            absl::StrCat("with ", variable->label));
  }
}

void CheckInterceptOnly(const v1::RunConfig& config, Complaints& complaints) {
  if (config.evaluation().only()) return;
  if (!config.local().has_newton()) {
    complaints.Conflict(kFormulaPath,
                        "must have a variable after the ~, unless the run has "
                        "local { newton {} }");
  }
  const v1::Newton& newton = config.local().newton();
  for (const auto& [name, set] :
       {std::pair("ridge", newton.ridge() > 0),
        std::pair("term_tests", newton.term_tests()),
        std::pair("intercept_per_site", newton.intercept_per_site())}) {
    if (!set) continue;
    complaints.Conflict(absl::StrCat("local.newton.", name),
                        "requires a variable after the ~ in data.formula");
  }
}

void CheckSiteCalls(const v1::RunConfig& config, Complaints& complaints) {
  const bool parts = config.data().has_train();
  const std::string path =
      FieldThatCallsSite(config.data(), /*in_strata=*/parts);
  if (path.empty()) return;
  if (parts) {
    complaints.Incompatible(path, "data.train",
                            "its parts have no names; use a column of the file",
                            "with site()");
  } else if (config.privacy().has_secure_sum()) {
    complaints.Incompatible(
        path, "privacy.secure_sum",
        config.model().has_cox()
            ? "it would reveal a site's own sums, and a Cox model compares the "
              "rows within each site in any case"
            : "it would reveal a site's own sums; to adjust a fit for the "
              "site, set local.newton.intercept_per_site",
        "with site()");
  }
}

}  // namespace

bool CallsFunction(const v1::Data& data, const char* function) {
  const auto uses = [function](const std::string& text) {
    if (!absl::StrContains(text, function)) return false;
    const absl::StatusOr<Syntax> syntax = ParseSyntax(text);
    return syntax.ok() && FindCall(*syntax, function) != nullptr;
  };
  return uses(data.where()) || uses(data.formula()) ||
         std::ranges::any_of(data.derive(), uses,
                             &v1::DerivedColumn::expression);
}

std::string FieldThatCallsSite(const v1::Data& data, bool in_strata) {
  const auto calls = [](const absl::StatusOr<Syntax>& syntax) {
    return syntax.ok() && FindCall(*syntax, "site") != nullptr;
  };
  if (calls(ParseSyntax(data.where()))) return "data.where";
  for (int i = 0; i < data.derive_size(); ++i) {
    if (!calls(ParseSyntax(data.derive(i).expression()))) continue;
    return absl::StrCat("data.derive[", i, "].expression");
  }
  absl::StatusOr<Formula> formula = ParseFormula(data.formula());
  if (!formula.ok()) return "";
  // An expression of site() could be missing at the other sites.
  std::erase_if(formula->strata, [in_strata](const Syntax& x) {
    return !in_strata && x.IsCall("site");
  });
  for (const auto& [name, syntax] : DerivedColumnsOf(*formula)) {
    if (calls(syntax)) return kFormulaPath;
  }
  return "";
}

void CheckFormulaRules(const v1::RunConfig& config, Complaints& complaints) {
  CheckSiteCalls(config, complaints);
  const v1::Data& data = config.data();
  const auto& prepared = data.prepare().prepared();
  if (data.formula().empty()) {
    for (int i = 0; i < prepared.size(); ++i) {
      if (prepared[i].number().knots().empty()) continue;
      complaints.Conflict(
          absl::StrCat("data.prepare.prepared[", i, "].number.knots"),
          "requires ns() in data.formula");
    }
    return;
  }
  const absl::StatusOr<FormulaColumns> columns = FormulaColumns::Create(data);
  if (!columns.ok()) {
    return complaints.Value(
        kFormulaPath, absl::StrCat("is invalid: ", columns.status().message()));
  }
  if (DescribesOnly(config)) {
    return complaints.Conflict(kFormulaPath, "requires a model");
  }
  const Formula& formula = columns->formula();
  CheckFormulaModel(formula, config, complaints);
  if (formula.IsInterceptOnly()) CheckInterceptOnly(config, complaints);
  if (data.outcome() != OutcomeColumn(formula)) {
    complaints.Conflict("data.outcome", kContradictsFormula);
  }
  if (!data.has_prepare() ||
      !std::ranges::equal(data.columns(), formula.variables, {}, NameKey,
                          [](const auto& x) { return NameKey(x.column); })) {
    complaints.Conflict("data.columns", kContradictsFormula);
  }
  for (int i = 0; i < data.prepare().column_size(); ++i) {
    CheckFormulaColumn(*columns, config, i, complaints);
  }
  if (prepared.empty()) return;
  if (const auto design = FormulaDesign::Create(data); !design.ok()) {
    complaints.Conflict(
        "data.prepare.prepared",
        absl::StrCat("does not fit data.formula: ", design.status().message(),
                     "; if you have changed an earlier run's formula, remove "
                     "data.prepare.prepared, and the run will prepare the "
                     "columns again"));
  }
}

}  // namespace parley

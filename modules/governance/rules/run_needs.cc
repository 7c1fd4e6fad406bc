#include "modules/governance/rules/run_needs.h"

#include <array>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_join.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"
#include "common/config/weights_column.h"
#include "common/config/workload.h"
#include "modules/statistics/rules/workloads.h"
#include "modules/tables/expressions/formula.h"
#include "modules/tables/rules/formula_rules.h"

namespace parley {
namespace {

const Syntax& WithoutParentheses(const Syntax& x) {
  return (x.IsCall("(") || x.IsCall("I")) && x.args.size() == 1
             ? WithoutParentheses(x.args[0])
             : x;
}

// These transformations choose no cut points and combine no columns.
const Syntax& Untransformed(const Syntax& whole) {
  const Syntax& x = WithoutParentheses(whole);
  if (x.kind != Syntax::Kind::kCall || x.args.empty() ||
      !x.arg_names[0].empty())
    return x;
  static constexpr const char* kUnary[] = {
      "log", "log2", "log10", "log1p", "sqrt", "factor", "as.factor"};
  const Syntax& last = x.args.back();
  const bool has_number = last.kind == Syntax::Kind::kNumber;
  const bool allowed =
      x.args.size() == 1
          ? absl::c_linear_search(kUnary, x.text)
          : x.args.size() == 2 &&
                ((x.text == "relevel" && ColumnsOf(last).empty()) ||
                 (x.text == "/" && has_number) ||
                 (x.text == "^" && has_number &&
                  (last.number == 2 || last.number == 3)));
  return allowed ? Untransformed(x.args[0]) : x;
}

void AddConditions(const Syntax& whole, std::set<std::string>& conditions) {
  const Syntax& x = WithoutParentheses(whole);
  if (x.IsCall("&")) {
    for (const Syntax& arg : x.args) AddConditions(arg, conditions);
  } else {
    conditions.insert(Deparse(x));
  }
}

std::set<v1::StudyPlan::Analysis> AnalysesOfRun(const v1::RunConfig& config) {
  using Plan = v1::StudyPlan;
  const bool evaluates = config.evaluation().only();
  const Plan::Analysis own = WorkloadOf(config).analysis;
  const bool predicts = absl::c_any_of(
      config.data().derive(),
      [](const auto& column) { return !column.model().empty(); });
  const bool trains = HasModel(config) && !evaluates;

  const std::pair<Plan::Analysis, bool> all[] = {
      {Plan::DESCRIPTION, Describes(config) && own != Plan::EVALUATION},
      {Plan::SURVIVAL_CURVES, config.describe().has_survival()},
      {own, trains},
      {Plan::FIT_BY_SITE,
       config.local().newton().by_site() ||
           (own == Plan::FIT && !FieldThatCallsSite(config.data()).empty())},
      {Plan::EVALUATION, evaluates || own == Plan::EVALUATION || predicts ||
                             config.start().has_file() ||
                             config.start().has_run()}};
  std::set<Plan::Analysis> analyses;
  for (const auto& [analysis, needed] : all) {
    if (needed) analyses.insert(analysis);
  }
  return analyses;
}

}  // namespace

Syntax NameSyntax(std::string name) {
  return {.kind = Syntax::Kind::kName, .text = std::move(name)};
}

Syntax ParseOrName(const std::string& text) {
  const absl::StatusOr<Syntax> syntax = ParseSyntax(text);
  return syntax.ok() ? WithoutParentheses(*syntax) : NameSyntax(text);
}

std::set<std::string> ConditionsOf(const std::string& text) {
  std::set<std::string> conditions;
  if (!text.empty()) AddConditions(ParseOrName(text), conditions);
  return conditions;
}

std::string JoinConditions(const std::set<std::string>& conditions) {
  return absl::StrJoin(
      conditions, " & ", [&](std::string* out, const std::string& text) {
        *out += conditions.size() > 1 && ParseOrName(text).IsCall("|")
                    ? "(" + text + ")"
                    : text;
      });
}

bool IsUnnamedTerm(const v1::RunConfig& config,
                   const v1::DerivedColumn& column) {
  return column.name() == column.expression() ||
         (column.name() == kPredictionColumn &&
          column.name() == DescribedRolesOf(config).prediction);
}

RunNeeds NeedsOf(const v1::RunConfig& config, bool plan_lists_weights) {
  using enum ColumnUse::Role;
  const v1::Data& data = config.data();
  RunNeeds needs = {AnalysesOfRun(config), {}, ConditionsOf(data.where()), {}};
  const auto use = [&needs](ColumnUse::Role role, const Syntax& value) {
    const Syntax& x = role == kWeight ? value : Untransformed(value);
    if (x.kind == Syntax::Kind::kNumber || x.IsCall("site")) return;
    needs.uses.push_back({role, x});
  };
  std::map<std::string, Syntax> of_formula;  // The columns that it derives.
  if (const auto formula = ParseFormula(data.formula()); formula.ok()) {
    use(kOutcome, formula->outcome);
    if (formula->time) use(kTime, *formula->time);
    if (formula->entry) use(kTime, *formula->entry);
    for (const Syntax& x : formula->offsets) use(kTime, x);
    for (const auto& x : formula->variables) use(kCovariate, x.value);
    for (const auto& x : formula->removed) use(kCovariate, x.value);
    for (const Syntax& x : formula->strata) use(kCovariate, x);
    for (auto& column : DerivedColumnsOf(*formula))
      of_formula.insert(std::move(column));
  } else if (!data.formula().empty()) {
    use(kCovariate, NameSyntax(data.formula()));
  }
  for (const v1::DerivedColumn& column : data.derive()) {
    if (IsUnnamedTerm(config, column))
      of_formula[column.name()] = ParseOrName(column.expression());
  }
  const auto use_named = [&](ColumnUse::Role role, const std::string& name) {
    if (!name.empty())
      use(role,
          of_formula.contains(name) ? of_formula[name] : NameSyntax(name));
  };
  use_named(kOutcome, data.outcome());
  use_named(kTime, DurationColumnOf(config.model()));
  const DescribedRoles roles = DescribedRolesOf(config);
  for (const std::string& time : roles.times) use_named(kTime, time);
  if (!of_formula.contains(roles.prediction))
    use_named(kDescribed, roles.prediction);
  for (const std::string& name : ListedColumns(data)) {
    if (name == kPredictionColumn &&
        WorkloadOf(config).analysis == v1::StudyPlan::EVALUATION &&
        of_formula.contains(name)) {
      // EVALUATION allows any function of these columns.
      for (const std::string& input : ColumnsOf(of_formula[name]))
        use(kDescribed, NameSyntax(input));
    } else {
      use_named(HasModel(config) ? kCovariate : kDescribed, name);
    }
  }
  use_named(plan_lists_weights ? kWeight : kCovariate, WeightsColumnOf(config));
  use_named(kDescribed, config.describe().by());
  use_named(plan_lists_weights || config.describe().has_survival() ? kWeight
                                                                   : kDescribed,
            config.describe().weights());
  use_named(kDescribed, config.describe().survival().by());
  use_named(kIdentifier, data.held_out_by_column());
  use_named(kIdentifier, config.local().newton().cluster());
  use_named(kIdentifier, config.privacy().dp().unit_column());

  for (const v1::PrepareColumn& column : data.prepare().column()) {
    const v1::PrepareNumber& number = column.number();
    if (number.has_low() || number.has_high() || number.has_clip() ||
        number.missing() == v1::PrepareNumber::CONSTANT ||
        !column.text().categories().empty()) {
      needs.declarations.push_back(column);
    }
  }
  return needs;
}

std::set<std::string> ColumnsInDefinitions(const v1::StudyPlan& plan) {
  std::set<std::string> names;
  const auto add = [&names](const std::string& expression) {
    const absl::StatusOr<Syntax> syntax = ParseSyntax(expression);
    if (!syntax.ok()) return;
    for (std::string& name : ColumnsOf(*syntax)) names.insert(std::move(name));
  };
  add(plan.population());
  for (const auto& filter : plan.filter()) add(filter.expression());
  for (const auto& column : plan.derive()) {
    names.insert(column.name());
    add(column.expression());
  }
  return names;
}

bool HasRole(const v1::StudyPlan& plan, const std::string& column,
             ColumnUse::Role role) {
  const std::array lists = {&plan.outcomes(), &plan.times(), &plan.covariates(),
                            &plan.weights(), &plan.filter_only()};
  for (int list = 0; list <= ColumnUse::kIdentifier; ++list) {
    const bool allows = list == role || (role >= ColumnUse::kIdentifier &&
                                         list < ColumnUse::kIdentifier);
    if (allows && absl::c_linear_search(*lists[list], column)) return true;
  }
  return false;
}

std::vector<v1::DerivedColumn> PlannedColumnsRead(const v1::StudyPlan& plan,
                                                  const v1::RunConfig& config) {
  std::set<std::string> read;
  const auto reads = [&read](const Syntax& x) {
    for (std::string& name : ColumnsOf(x)) read.insert(std::move(name));
  };
  for (const ColumnUse& use : NeedsOf(config).uses) reads(use.value);
  reads(ParseOrName(config.data().where()));
  for (const auto& own : config.data().derive())
    reads(ParseOrName(own.expression()));
  std::vector<v1::DerivedColumn> columns;
  for (int i = plan.derive_size() - 1; i >= 0; --i) {
    if (!read.contains(plan.derive(i).name())) continue;
    reads(ParseOrName(plan.derive(i).expression()));
    columns.insert(columns.begin(), plan.derive(i));
  }
  return columns;
}

}  // namespace parley

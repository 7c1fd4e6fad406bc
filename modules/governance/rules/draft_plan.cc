// Drafts a study's plan from runs.
#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "common/base/status_macros.h"
#include "common/config/survey_needs.h"
#include "common/config/text_format.h"
#include "modules/governance/rules/field_classes.h"
#include "modules/governance/rules/run_needs.h"
#include "modules/governance/rules/study_plan.h"
#include "modules/tables/sources/sql_text.h"

namespace parley {
namespace {

using NamedExpressions = google::protobuf::RepeatedPtrField<v1::DerivedColumn>;

// Returns the name of the expression in `list`, to which it may add it.
std::string NameInPlan(NamedExpressions& list, const char* prefix,
                       const std::string& expression) {
  const auto found =
      std::ranges::find(list, expression, &v1::DerivedColumn::expression);
  if (found != list.end()) return found->name();
  v1::DerivedColumn& added = *list.Add();
  added.set_name(absl::StrCat(prefix, list.size()));
  added.set_expression(expression);
  return added.name();
}

void GiveRole(const std::string& column, ColumnUse::Role role,
              v1::StudyPlan& plan) {
  if (HasRole(plan, column, role)) return;
  *(role == ColumnUse::kOutcome      ? plan.add_outcomes()
    : role == ColumnUse::kTime       ? plan.add_times()
    : role == ColumnUse::kWeight     ? plan.add_weights()
    : role == ColumnUse::kIdentifier ? plan.add_filter_only()
                                     : plan.add_covariates()) = column;
}

absl::Status DraftDefinitions(const v1::RunConfig& run, v1::StudyPlan& plan) {
  if (const auto paths = FieldsOutsidePlans(run); !paths.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat(run.name(), ": no plan covers runs with ", paths[0]));
  }
  if (ListedColumns(run.data()).empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        run.name(), " reads all columns; list them in data.columns"));
  }
  for (v1::DerivedColumn column : run.data().derive()) {
    if (IsUnnamedTerm(run, column)) continue;
    column.clear_model();
    column.set_expression(Deparse(ParseOrName(column.expression())));
    const auto known = std::ranges::find(plan.derive(), column.name(),
                                         &v1::DerivedColumn::name);
    if (known == plan.derive().end()) {
      *plan.add_derive() = column;
    } else if (known->expression() != column.expression()) {
      return absl::InvalidArgumentError(
          absl::StrCat("the runs derive ", column.name(),
                       " in different ways; give each its own name"));
    }
  }
  const std::string& dataset = run.data().dataset();
  if (dataset.empty()) return absl::OkStatus();
  const SqlSource sql = PlannedSql(run);
  if (absl::c_linear_search(DatasetsOf(plan), dataset)) {
    if (sql != PlannedSql(plan, dataset))
      return absl::InvalidArgumentError(absl::StrCat(
          "the runs define the data set ", dataset, " in different ways"));
  } else if (sql.empty()) {
    plan.add_datasets(dataset);
  } else {
    v1::PlannedQuery& query = *plan.add_query();
    query.set_name(dataset);
    SqlFieldOf(query, sql.duckdb) = sql.text;
  }
  return absl::OkStatus();
}

// The conditions that all runs share become the population.
void DraftFilters(const std::vector<RunNeeds>& runs, v1::StudyPlan& plan) {
  std::set<std::string> shared = runs[0].conditions;
  for (const RunNeeds& run : runs) {
    std::erase_if(
        shared, [&](const auto& one) { return !run.conditions.contains(one); });
  }
  plan.set_population(JoinConditions(shared));
  for (const RunNeeds& run : runs) {
    std::set<std::string> own = run.conditions;
    for (const std::string& condition : shared) own.erase(condition);
    if (!own.empty())
      NameInPlan(*plan.mutable_filter(), "subgroup_", JoinConditions(own));
  }
}

}  // namespace

absl::StatusOr<v1::StudyPlan> DraftPlan(absl::Span<const v1::RunConfig> runs) {
  v1::StudyPlan plan;
  if (runs.empty()) return plan;
  std::vector<RunNeeds> needs;
  std::vector<ColumnUse> uses;
  std::set<v1::StudyPlan::Analysis> analyses;
  for (const v1::RunConfig& run : runs) {
    PARLEY_RETURN_IF_ERROR(DraftDefinitions(run, plan));
    const RunNeeds& own = needs.emplace_back(NeedsOf(run));
    analyses.insert(own.analyses.begin(), own.analyses.end());
    uses.insert(uses.end(), own.uses.begin(), own.uses.end());
    for (const v1::PrepareColumn& column : own.declarations) {
      if (std::ranges::count(plan.prepare(), OneLineText(column),
                             OneLineText) == 0)
        *plan.add_prepare() = column;
    }
  }
  plan.mutable_analyses()->Add(analyses.begin(), analyses.end());
  plan.set_secure_sum(absl::c_all_of(
      runs, [](const auto& run) { return run.privacy().has_secure_sum(); }));
  DraftFilters(needs, plan);
  // The last two roles are met by any of the first four.
  using enum ColumnUse::Role;
  for (const auto role :
       {kOutcome, kTime, kCovariate, kWeight, kDescribed, kIdentifier}) {
    for (const auto& [own, value] : uses) {
      if (own != role) continue;
      GiveRole(
          value.kind == Syntax::Kind::kName
              ? value.text
              : NameInPlan(*plan.mutable_derive(), "derived_", Deparse(value)),
          role, plan);
    }
  }
  for (const std::string& name : ColumnsInDefinitions(plan))
    GiveRole(name, kIdentifier, plan);
  return plan;
}

}  // namespace parley

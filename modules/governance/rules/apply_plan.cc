// Completes a run from its study's plan.
#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"
#include "common/config/weights_column.h"
#include "common/config/workload.h"
#include "common/setup/hooks.h"
#include "modules/governance/rules/run_needs.h"
#include "modules/governance/rules/study_plan.h"
#include "tools/modules/table.h"

namespace parley {
namespace {

void ExpandFilters(const v1::StudyPlan& plan, Syntax& x) {
  for (Syntax& arg : x.args) ExpandFilters(plan, arg);
  const auto filter =
      std::ranges::find(plan.filter(), x.text, &v1::DerivedColumn::name);
  if (x.kind == Syntax::Kind::kName && filter != plan.filter().end()) {
    x = MakeCall("(", {ParseOrName(filter->expression())});
  }
}

void ApplyFilters(const v1::StudyPlan& plan, v1::Data& data) {
  std::set<std::string> conditions = ConditionsOf(plan.population());
  if (!data.where().empty()) {
    absl::StatusOr<Syntax> where = ParseSyntax(data.where());
    if (!where.ok()) return;  // Validation reports it as it was written.
    ExpandFilters(plan, *where);
    conditions.merge(ConditionsOf(Deparse(*where)));
  }
  data.set_where(JoinConditions(conditions));
}

}  // namespace

std::vector<std::string> DatasetsOf(const v1::StudyPlan& plan) {
  std::set<std::string> names(plan.datasets().begin(), plan.datasets().end());
  for (const v1::PlannedQuery& query : plan.query()) names.insert(query.name());
  return {names.begin(), names.end()};
}

void ApplyPlan(v1::RunConfig& config) {
  if (!config.has_study()) return;
  const v1::StudyPlan& plan = config.study();
  if (plan.secure_sum()) config.mutable_privacy()->mutable_secure_sum();
  if (!config.has_gossip() && !plan.sites().empty()) {
    v1::Cohort& cohort = *config.mutable_cohort();
    if (cohort.clients().empty()) *cohort.mutable_clients() = plan.sites();
    if (!cohort.has_min()) cohort.set_min(cohort.clients_size());
  }
  v1::Data& data = *config.mutable_data();
  if (config.model().has_custom() || config.has_loop() || data.has_train())
    return;
  if (const auto names = DatasetsOf(plan);
      data.dataset().empty() && names.size() == 1)
    data.set_dataset(names[0]);
  ApplyFilters(plan, data);
  if (data.formula().empty() && ListedColumns(data).empty() &&
      !WorkloadOf(config).selects_columns) {
    for (const std::string& name : plan.covariates()) {
      if (name != data.outcome() && name != WeightsColumnOf(config))
        data.add_columns(name);
    }
  }
  // The plan's columns come first, unless the run defines them differently.
  std::vector<v1::DerivedColumn> derived = PlannedColumnsRead(plan, config);
  const size_t planned = derived.size();
  for (const v1::DerivedColumn& own : data.derive()) {
    const size_t i =
        std::ranges::find(derived, own.name(), &v1::DerivedColumn::name) -
        derived.begin();
    (i < planned ? derived[i] : derived.emplace_back()) = own;
  }
  data.mutable_derive()->Assign(derived.begin(), derived.end());
}

void GovernanceModule::AddTo(SetupHooks& hooks) {
  hooks.apply_plan = ApplyPlan;
}

}  // namespace parley

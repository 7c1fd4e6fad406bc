#include "common/config/run_queries.h"

#include <algorithm>
#include <cmath>

#include "common/config/workload.h"

namespace parley {

bool HasModel(const v1::RunConfig& config) {
  return WorkloadOf(config).has_model;
}

bool KeepsNone(const v1::RunConfig& config) {
  return !HasModel(config) || !config.data().formula().empty();
}

bool ClientsDescribe(const v1::RunConfig& config) {
  return Describes(config) && !config.data().has_train();
}

bool SendsNoUpdates(const v1::RunConfig& config) {
  return WorkloadOf(config).answers != Workload::Answers::kUpdates;
}

bool EndsItself(const v1::RunConfig& config) {
  return WorkloadOf(config).ends_itself && !config.evaluation().only();
}

bool LacksDpRows(const v1::RunConfig& config) {
  return ProtectsRows(config) && WorkloadOf(config).samples_rows &&
         !config.privacy().dp().has_rows();
}

bool NeedsSameClients(const v1::RunConfig& config) {
  const auto needs = WorkloadOf(config).needs_same_sites;
  return needs != nullptr && needs(config) && !config.evaluation().only();
}

bool Measures(const v1::RunConfig& config) {
  return !config.evaluation().has_measures() || config.evaluation().measures();
}

bool HasPersonalLayers(const v1::RunConfig& config) {
  return !config.personal().tensors().empty() || config.personal().batch_norm();
}

bool ProtectsRows(const v1::RunConfig& config) {
  return config.privacy().has_dp() &&
         config.privacy().dp().unit() != v1::Dp::CLIENT;
}

bool IsFaulty(const v1::RunConfig& config, int64_t part) {
  return config.faults().clients() > 0 &&
         part >= config.data().partition().parts() - config.faults().clients();
}

bool ProbesTrainingRows(const v1::RunConfig& config) {
  return config.data().has_train() &&
         config.diagnostics().average_direction().probe().SerializeAsString() ==
             config.data().train().SerializeAsString();
}

bool SamplesClients(const v1::RunConfig& config) {
  const v1::Cohort& cohort = config.cohort();
  return (cohort.has_fraction() && cohort.fraction() < 1) || cohort.max() > 0 ||
         ChecksIn(config) || config.aggregation().has_fed_buff();
}

bool NeedsItsSites(const v1::RunConfig& config) {
  const v1::Cohort& cohort = config.cohort();
  const bool allows_absence =
      cohort.has_min_to_continue() ||
      (cohort.has_quorum() && cohort.quorum() < 1) ||
      cohort.deadline_seconds() > 0 ||
      cohort.too_few() != v1::Cohort::TOO_FEW_UNSPECIFIED ||
      SamplesClients(config) || config.has_loop();
  return !config.data().has_train() && !allows_absence &&
         WorkloadOf(config).answers == Workload::Answers::kUpdates;
}

bool ChecksIn(const v1::RunConfig& config) {
  return config.cohort().check_in_seconds() > 0;
}

int32_t CheckInCohort(const v1::Cohort& cohort) {
  const double asked =
      std::ceil((1 + cohort.over_selection()) * cohort.max() - 1e-9);
  return static_cast<int32_t>(std::fmin(std::fmax(asked, 1), 1e6));
}

PlannedCohort PlanCohort(const v1::RunConfig& config) {
  const v1::Cohort& cohort = config.cohort();
  PlannedCohort planned;
  planned.registered =
      std::max(1, config.data().has_train() ? config.data().partition().parts()
                                            : cohort.min());
  // Rounds as SizeCohort in server/selection does.
  const auto share_of = [&planned](double share, int64_t count) {
    const double wanted = std::ceil(share * static_cast<double>(count) - 1e-9);
    return static_cast<int64_t>(std::fmin(
        std::fmax(wanted, 1), static_cast<double>(planned.registered)));
  };
  planned.needed = share_of(cohort.fraction(), planned.registered);
  if (cohort.max() > 0) {
    planned.needed = std::min<int64_t>(planned.needed, cohort.max());
  }
  planned.asked = share_of(1 + cohort.over_selection(), planned.needed);
  return planned;
}

SqlSource PlannedSql(const v1::StudyPlan& plan, const std::string& dataset) {
  const auto query =
      std::ranges::find(plan.query(), dataset, &v1::PlannedQuery::name);
  return query == plan.query().end() || dataset.empty() ? SqlSource()
                                                        : SqlOf(*query);
}

}  // namespace parley

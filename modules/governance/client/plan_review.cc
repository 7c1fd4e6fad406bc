#include "modules/governance/client/plan_review.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "client/session/disclosure_rules.h"
#include "client/session/site.h"
#include "common/base/status_macros.h"
#include "common/wire/checksum.h"
#include "modules/governance/client/gate/plan_differences.h"
#include "modules/governance/client/plan_obstacles.h"
#include "modules/governance/client/plan_text.h"
#include "modules/governance/client/request_summary.h"
#include "modules/governance/rules/study_plan.h"
#include "modules/tables/client/datasets.h"

namespace parley {
namespace {

bool ShowsWaiver(const v1::RunRequest& request) {
  return std::ranges::count(request.holds(), kSecureSumWaiver) > 0;
}

// States the weakest of the rules of the plan's data sets.
v1::RunRequest RequestForPlan(const SessionDriverOptions& options,
                              const v1::RunRequest& run) {
  const v1::StudyPlan& plan = run.config().study();
  v1::RunRequest request;
  request.set_plan(true);
  request.set_run_id(Checksum(plan.name()));
  request.set_submitted_by(run.submitted_by());
  request.set_client(run.client());
  request.mutable_config()->set_name(plan.name());
  *request.mutable_config()->mutable_study() = plan;
  request.set_site_min_rows(run.site_min_rows());
  std::vector<std::string> datasets = DatasetsOf(plan);
  if (datasets.empty()) {
    datasets.emplace_back();
    request.set_data(options.own_data);
  }
  for (v1::RunConfig example : ExampleRunsOf(plan)) {
    *example.mutable_study() = plan;
    for (const std::string& name : datasets) {
      example.mutable_data()->set_dataset(name);
      const auto data = DataForRun(options.site, options.own_data, example);
      if (!data.ok()) continue;
      AddThresholds(*data, example, request);
      if (IsOutsideBudget(data->site, example))
        request.set_outside_budget(true);
      if (WaivesSecureSum(data->site, example) && !ShowsWaiver(request))
        request.add_holds(kSecureSumWaiver);
      v1::RunConfig masked = example;
      masked.mutable_privacy()->mutable_secure_sum();
      if (RulesFor(data->site, masked).pools) request.set_pools(true);
      request.set_site_min_rows(
          std::min(request.site_min_rows(), data->site.min_rows()));
    }
  }
  return request;
}

// An approval says nothing about what it did not show.
bool ShowedRisksOf(const v1::RunRequest& plan, const v1::RunRequest& request) {
  return (plan.outside_budget() || !request.outside_budget()) &&
         (plan.pools() || !request.pools()) &&
         (!request.plan() || !HasWeakerThresholds(request, plan)) &&
         plan.site_min_rows() <= request.site_min_rows() &&
         (plan.data().empty() || !request.dataset().empty() ||
          plan.data() == request.data());
}

}  // namespace

absl::StatusOr<PlanVerdict> ReviewPlan(
    const SessionDriverOptions& options, const ApprovalFolder& folder,
    const v1::RunRequest& run,
    const std::optional<SmallDifferences>& differences) {
  const v1::StudyPlan& plan = run.config().study();
  v1::RunRequest request = RequestForPlan(options, run);
  PARLEY_ASSIGN_OR_RETURN(const auto listed, folder.List(request.run_id()));
  const auto data = DataForRun(options.site, options.own_data, run.config());
  const bool waives = data.ok() && WaivesSecureSum(data->site, run.config());
  std::vector<ApprovalFolder::Entry> versions, outdated;
  std::optional<ApprovalFolder::Entry> carried;
  PlanVerdict verdict;
  for (const ApprovalFolder::Entry& entry : listed) {
    const absl::StatusOr<v1::RunRequest> filed = folder.Read(entry);
    // It has just been decided, and the next check will find the decision.
    if (absl::IsNotFound(filed.status())) return PlanVerdict{.pending = true};
    if (absl::IsDataLoss(filed.status())) continue;
    PARLEY_RETURN_IF_ERROR(filed.status());
    if (!filed->plan() || filed->client() != run.client() ||
        filed->config().name() != plan.name())
      continue;
    versions.push_back(entry);
    if (filed->config().study().SerializeAsString() != plan.SerializeAsString())
      continue;
    const bool pending = entry.decision == Decision::kPending;
    if (pending) verdict.obstacles = ObstaclesToPlan(options, plan);
    if (ShowedRisksOf(*filed, request) &&
        (!waives || ShowsWaiver(*filed) || !ShowsWaiver(request) ||
         entry.decision == Decision::kRejected) &&
        (!pending ||
         (filed->has_thresholds() == request.has_thresholds() &&
          std::ranges::equal(filed->obstacles(), verdict.obstacles)))) {
      carried = entry;
    } else if (pending) {
      outdated.push_back(entry);  // The site's file or data has changed.
    }
  }
  const RunAtSite at = {run.client(),
                        run.submitted_by(),
                        run.files().empty() ? "" : run.files(0).target(),
                        run.pools(),
                        options.wall_clock(),
                        data.ok() ? UnitColumnOf(data->site) : ""};
  const auto decision_on = [&folder](const ApprovalFolder::Entry& entry) {
    v1::Approval decision = folder.ApprovalOf(entry);
    decision.set_of_plan(true);
    return decision;
  };
  if (const auto in_force = folder.LastApproved(versions)) {
    PARLEY_ASSIGN_OR_RETURN(const auto approved, folder.Read(*in_force));
    verdict.differences =
        DifferencesFromPlan(approved.config().study(), run.config(), at);
    verdict.approves_sql =
        PlannedSql(approved.config().study(), run.dataset()) ==
            PlannedSql(run.config()) &&
        at.now < EndOfStudy(approved.config().study()) &&
        std::ranges::count(approved.config().study().analysts(), at.submitter) >
            0;
    if (!ShowedRisksOf(approved, run) ||
        HasWeakerThresholds(RequestForPlan(options, approved), approved))
      verdict.differences.emplace_back(
          "The site's rules or data have changed since it approved the plan.");
    if (waives ? !ShowsWaiver(approved)
               : approved.thresholds().has_secure_sum() &&
                     !run.config().privacy().has_secure_sum())
      verdict.differences.emplace_back(
          "The site has approved the plan only for secure sums.");
    if (verdict.differences.empty()) verdict.approval = decision_on(*in_force);
    verdict.in_force = {.study = approved.config().study(),
                        .plan = in_force->id,
                        .choice = folder.ApprovalOf(*in_force).differences(),
                        .differences = {approved.differences().begin(),
                                        approved.differences().end()},
                        .unread = !approved.has_thresholds()};
    // Differences are accepted only for runs within the plan.
    if (!verdict.approval &&
        verdict.in_force.choice == v1::SmallDifference::ACCEPT)
      verdict.in_force.choice = v1::SmallDifference::ASK;
    if (!ShowedRisksOf(approved, request)) {
      request.add_holds(
          request.pools() && !approved.pools()
              ? "This site now pools its small counts with its pinned partners."
              : "This site's budget, thresholds or data have changed.");
    }
    // A run that needs a superseded plan asks for it as an amendment.
    if (!verdict.approval && carried &&
        carried->decision == Decision::kApproved &&
        carried->id != in_force->id &&
        DifferencesFromPlan(plan, run.config(), at).empty()) {
      folder.Remove(*std::exchange(carried, std::nullopt));
    }
    for (std::string& change : ChangesOfPlan(approved.config().study(), plan))
      request.add_holds(std::move(change));
    if (differences && !differences->empty()) {
      request.add_holds(absl::StrCat(
          "Choose again for the differences; so far it is \"",
          WordsOfChoice(folder.ApprovalOf(*in_force).differences()).name,
          "\". Changing who is left out can reveal them through earlier "
          "results."));
    }
  }
  for (const ApprovalFolder::Entry& entry : outdated) folder.Remove(entry);
  verdict.needs_differences = !carried && !differences;
  if (!carried && differences) {
    request.mutable_differences()->Assign(differences->begin(),
                                          differences->end());

    verdict.obstacles = ObstaclesToPlan(options, plan);
    request.mutable_obstacles()->Assign(verdict.obstacles.begin(),
                                        verdict.obstacles.end());
    PARLEY_RETURN_IF_ERROR(folder.Add(request));
    if (options.on_request) options.on_request(request);
  }
  if (verdict.approval) return verdict;
  verdict.pending = !carried || carried->decision == Decision::kPending;
  if (verdict.pending) {
    verdict.differences = DifferencesFromPlan(plan, run.config(), at);
  } else if (carried->decision == Decision::kRejected) {
    verdict.rejection = decision_on(*carried);
  }
  return verdict;
}

SmallDifferences FindDifferencesOfPlan(const SessionDriverOptions& options,
                                       v1::RunConfig config) {
  std::vector<std::string> names = DatasetsOf(config.study());
  if (names.empty()) names.emplace_back();
  SmallDifferences all;
  for (const std::string& name : names) {
    config.mutable_data()->set_dataset(name);
    const auto data =
        DataForRun(options.site, options.own_data, config, options.name);
    if (!data.ok()) continue;
    for (v1::SmallDifference& one :
         FindSmallDifferences(*data, config.study(), name)) {
      if (names.size() > 1) one.set_text(name + ": " + one.text());
      all.push_back(std::move(one));
    }
  }
  return all;
}

}  // namespace parley

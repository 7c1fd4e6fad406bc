// Decides whether a plan that the site has approved covers a run of a study.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_PLAN_REVIEW_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_PLAN_REVIEW_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "client/session/session_driver.h"
#include "modules/governance/client/approvals.h"
#include "modules/governance/client/gate/gate.h"
#include "parley/v1/site.pb.h"
#include "parley/v1/site_record.pb.h"

namespace parley {

struct PlanVerdict {
  // Set if the plan in force covers the run.
  std::optional<v1::Approval> approval = {};
  // Otherwise, set if the site has rejected the plan that the run carries.
  std::optional<v1::Approval> rejection = {};
  // Whether that plan has yet to be decided.
  bool pending = false;
  // How the run exceeds it or, if it is not pending, the plan in force.
  std::vector<std::string> differences = {};
  // Whether the plan in force has the SQL of the run's data set, and lets its
  // submitter use it today.
  bool approves_sql = false;
  // The plan has not been filed, because its small differences are not known.
  bool needs_differences = false;
  SiteDecisions in_force = {};  // Without `approved`.
  // What cannot work at this site, while the plan is pending.
  std::vector<std::string> obstacles = {};
};

// `run` has a valid study, and its files. Files a request for its plan if the
// folder has none and `differences` is set. Errors are those of the folder.
absl::StatusOr<PlanVerdict> ReviewPlan(
    const SessionDriverOptions& options, const ApprovalFolder& folder,
    const v1::RunRequest& run,
    const std::optional<SmallDifferences>& differences);

// Reads the rows of all data sets of the run's plan.
SmallDifferences FindDifferencesOfPlan(const SessionDriverOptions& options,
                                       v1::RunConfig config);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_PLAN_REVIEW_H_

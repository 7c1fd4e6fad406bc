// What the site's page shows, and the decisions that it makes.
#ifndef PARLEY_MODULES_GOVERNANCE_PROGRAM_SITE_VIEW_H_
#define PARLEY_MODULES_GOVERNANCE_PROGRAM_SITE_VIEW_H_

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/session/session_driver.h"
#include "common/base/json.h"
#include "modules/governance/client/approvals.h"

namespace parley {

// `client` must have a state folder and a board. All functions are
// thread-safe.

// Reads the client's current state. Files that cannot be read are listed under
// "problems".
Json ViewSite(const SessionDriverOptions& client);

struct PageDecision {
  std::string id;
  Decision decision = Decision::kRejected;
  std::string by;                // Required for an approval.
  bool outside_budget = false;   // Required to approve such a request.
  std::string differences = {};  // The name of a choice for a plan.
};

// Returns NotFound unless the request is pending, or is a plan in force that is
// approved with a choice. Returns InvalidArgument if a required field is
// missing, or an error of the file system.
absl::Status DecideOnPage(const SessionDriverOptions& client,
                          const PageDecision& decision);

// Sets all approved versions of a study's plan back to pending. `id` is that of
// any of them. Returns NotFound if it is not approved.
absl::Status WithdrawOnPage(const SessionDriverOptions& client,
                            const std::string& id, const std::string& by);

// Returns "record.csv" or a file of a run's results, and NotFound for any other
// name. Returns DataLoss instead of an incomplete record.
absl::StatusOr<std::string> DownloadOnPage(const SessionDriverOptions& client,
                                           const std::string& name);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_PROGRAM_SITE_VIEW_H_

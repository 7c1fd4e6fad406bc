// What a workload asks of a site: the limits that apply to it, the settings of
// its trainer, and the words with which the site's administrator is asked.
#ifndef PARLEY_CLIENT_SESSION_WORKLOADS_SITE_WORKLOAD_H_
#define PARLEY_CLIENT_SESSION_WORKLOADS_SITE_WORKLOAD_H_

#include <memory>
#include <optional>

#include "absl/status/status.h"
#include "client/sdk/trainer.h"
#include "common/config/workloads/workload.h"
#include "common/statistics/derivatives.h"
#include "common/trees/settings.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/site.pb.h"

namespace parley {

// Which sums the built-in trainer computes; see BuiltinTrainerOptions.
struct SumSettings {
  std::optional<FitShape> newton = {};
  std::shared_ptr<const TreeSettings> trees = {};
};

// A member is null if the workload needs nothing that training does not. The
// checks fail as the Allows functions of site.h do.
struct SiteWorkload {
  // Checks what is known before a survey.
  absl::Status (*allows_settings)(const v1::Site&,
                                  const v1::RunConfig&) = nullptr;
  // Checks the rows and the size of the answers. Returns OK for a trainer that
  // is of another workload.
  absl::Status (*allows_trainer)(const v1::Site&, Trainer&) = nullptr;
  SumSettings (*sum_settings)(const v1::RunConfig&) = nullptr;
  const char* work = nullptr;  // It replaces "up to N rounds of ...".
};

SiteWorkload SiteWorkloadOf(const Workload& workload);

// The rows that have files of their own.
SiteWorkload FitAtSite();
SiteWorkload TreesAtSite();

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_WORKLOADS_SITE_WORKLOAD_H_

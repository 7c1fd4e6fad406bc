// Enforces a site's limits on runs (site.proto).
#ifndef PARLEY_CLIENT_SESSION_SITE_H_
#define PARLEY_CLIENT_SESSION_SITE_H_

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/sdk/trainer.h"
#include "client/session/disclosure_rules.h"
#include "client/session/task_job.h"
#include "client/stages/overlap.h"
#include "common/base/clock.h"
#include "common/model/parameters.h"
#include "parley/v1/coordinator.pb.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/site.pb.h"

namespace parley {

// The default folder, within the client's --state.
inline constexpr char kApprovalsFolder[] = "approvals";

// Returns InvalidArgument with one line per problem in the file, in line order,
// or a file system error if it cannot be read. Makes `ledger` an absolute path,
// and resolves `approval.folder` and `notify`. If `max_epsilon` is set, fills
// in the defaults of `ledger` and `delta`; otherwise only a `ledger` that
// exists. Does the same for each data set, and makes the paths of its `data`
// absolute.
absl::StatusOr<v1::Site> LoadSite(const std::string& path);

// Returns whether the site may hold a run for approval.
bool HoldsRuns(const v1::Site& site);
// Returns whether the site must review a run before it joins.
bool ReviewsRuns(const v1::Site& site);
// Returns whether the run is a description or an exact fit without privacy.dp,
// and the site approves such runs as exceptions to a budget. It must be held.
bool IsOutsideBudget(const v1::Site& site, const v1::RunConfig& config);
// Returns the bandwidth cap, or 0 if there is none.
double MaxBytesPerSecond(const v1::Site& site);

// The Allows functions take a run's site (datasets.h), and return
// FailedPrecondition if a limit is exceeded. The message names the limit and is
// meant for the run's operators.
absl::Status AllowsModel(const v1::Site& site, const v1::Model& model);
// Checks that the run has the protections that the site requires. The number
// and keys of the other sites, and the remaining budget, are not checked here.
absl::Status AllowsPrivacy(const v1::Site& site, const v1::RunConfig& config);
// `submitter` is empty if it is unknown.
absl::Status AllowsSubmitter(const v1::Site& site,
                             const std::string& submitter);
// Checks all that is known before a survey.
absl::Status AllowsSettings(const v1::Site& site, const v1::RunConfig& config);
// Checks all that is known before a trainer exists. `spec` is the model's.
absl::Status AllowsRun(const v1::Site& site, const v1::RunConfig& config,
                       const ParameterSpec& spec);

// `local_steps` is per round, or 0 if unknown.
absl::Status AllowsSteps(const v1::Site& site, int64_t local_steps);
// Returns the refusal of a run whose training or held-out rows are too few.
absl::Status RefusedSplit(const DisclosureRules& rules);
// Checks the rows and the answers of a trainer that computes sums.
absl::Status AllowsSums(const v1::Site& site, const v1::RunConfig& config,
                        Trainer& trainer);
// Checks the size of what the site uploads in a round.
absl::Status AllowsUpdate(const v1::Site& site, int64_t bytes);
// Returns the error of an Allows function. `field` is the limit in the site
// file.
absl::Status RefusedBySite(absl::string_view why, absl::string_view field);
// True for limit errors from the Allows functions and from WorkWithin.
bool IsOverLimit(const absl::Status& status);

// Runs TaskJob::Work within the site's limits, including its time limit.
absl::StatusOr<v1::UpdateReady> WorkWithin(const v1::Site& site, Clock* clock,
                                           TaskJob& job, Workbench& bench);

// Runs Overlap::TrainAhead, and cancels it at the site's time limit.
void TrainAheadWithin(const v1::Site& site, Clock* clock, AheadJob& job,
                      Workbench& bench);

// Wraps `trainer` to apply the limits on a gossip peer, which has no tasks to
// cancel. Borrows the clock.
std::unique_ptr<Trainer> TrainWithin(v1::Site site, Clock* clock,
                                     std::unique_ptr<Trainer> trainer);

// Checks max_parameters.
absl::Status AllowsParameters(const v1::Site& site, int64_t parameters);

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_SITE_H_

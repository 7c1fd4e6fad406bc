// Puts one question, such as a fit or a description, to the sites of a queue.
#ifndef PARLEY_MODULES_STATISTICS_CLI_ASK_SITES_H_
#define PARLEY_MODULES_STATISTICS_CLI_ASK_SITES_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "parley/v1/admin.pb.h"
#include "parley/v1/run.pb.h"
#include "tools/shared/admin_target.h"
#include "tools/shared/coordinator_connection.h"
#include "tools/shared/event_printer.h"

namespace parley {

// Submits `config`, a run file without defaults, with the overrides `sets` to
// the queue at `target`. Returns the name of the run once it has finished.
// Warnings and the reasons for waiting go to `events`.
//
// The run needs all sites in cohort.clients, or if there are none, all
// connected sites that offer its data. With cohort.min, it waits for at least
// that many, and a description can do without the others. A run that cannot
// finish, for example because a site refuses it, is stopped.
//
// Returns InvalidArgument if the run file is invalid, Cancelled if somebody
// else has stopped the run, and otherwise the reason for its failure.
absl::StatusOr<std::string> AskSites(const AdminTarget& target,
                                     v1::RunConfig config,
                                     const std::vector<std::string>& sets,
                                     const EventPrinter& events = {});

// Prints an error of AskSites, and returns the exit code for it.
int ComplainOfRun(const absl::Status& status, const v1::StudyPlan& plan = {});

// The steps of AskSites follow.

// A site also leaves for a moment after a run has failed, so this waits a few
// seconds for any that has just left.
absl::StatusOr<v1::ListSitesReply> ListSettledSites(
    CoordinatorConnection& coordinator);

// Sets the cohort of `config`, and adds a warning for each absent site that
// offers the data. Returns the number of sites that the run can do without, or
// FailedPrecondition if it needs a site that is not there.
absl::StatusOr<int64_t> ChooseSites(const v1::ListSitesReply& known,
                                    v1::RunConfig& config, Warnings& warnings);

// Returns whether a site holds the run, for example for approval.
bool IsHeld(const v1::RunStatus& status);

// Returns why a run that can do without `spare` sites cannot finish, or an
// empty string if it may. A run that a site holds for approval may finish.
std::string WhyHopeless(const v1::RunStatus& status, int64_t needed,
                        int64_t spare);

// Returns OK if the run has finished, and otherwise an error as AskSites does.
absl::Status OutcomeOf(const v1::RunStatus& end);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_CLI_ASK_SITES_H_

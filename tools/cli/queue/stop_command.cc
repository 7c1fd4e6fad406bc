#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/flags.h"
#include "common/base/status_macros.h"
#include "common/report/run_status.h"
#include "tools/cli/command.h"
#include "tools/shared/admin_target.h"
#include "tools/shared/await_run.h"
#include "tools/shared/coordinator_connection.h"

namespace parley {
namespace {

// Returns what became of the run, for people.
absl::StatusOr<std::string> Stop(const AdminTarget& target, std::string run,
                                 const std::string& reason) {
  CoordinatorConnection coordinator(target);
  PARLEY_ASSIGN_OR_RETURN(run, coordinator.ResolveRun(run));
  PARLEY_ASSIGN_OR_RETURN(run,
                          coordinator.Call(&AdminClient::Stop, run, reason));
  const auto status = coordinator.Call(&AdminClient::GetStatus, run);
  if (status.ok() && HasEnded(status->state()) && status->detail() != reason) {
    return absl::StrCat("nothing to stop: ", FormatEnd(*status));
  }
  return absl::StrCat("run ", run, " is stopping");
}

}  // namespace

int StopCommand(int argc, const char* const* argv) {
  Security security;
  std::string reason = "stopped by parley stop", run;
  Flags flags(
      {"parley stop", "RUN_FOLDER|HOST:PORT",
       "Asks the coordinator to stop a run. Clients are notified, and the\n"
       "model from the last completed round is kept. A queued run is\n"
       "cancelled. Returns immediately; use `parley watch` to wait for the\n"
       "run to end.\n",
       "Examples:\n"
       "  $ parley stop runs/fashion_fedavg-1\n"
       "  $ parley stop localhost:7070 --run fashion_fedavg-2\n"
       "\n"
       "Exit codes:\n"
       "  0  the run is stopping or has already ended\n"
       "  1  the run was not found, or the request failed\n",
       0, 1});
  AddRunFlag(flags, &run);
  flags.Add("reason", &reason, "TEXT",
            "Reason for stopping, recorded in the run's files.");
  AddSecurityFlags(flags, &security);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  const auto target = TargetArgument(flags, security);
  if (!target.ok()) return flags.UsageError(target.status());
  auto ended = FinalStatusOf(target->name);
  absl::StatusOr<std::string> stopped;
  if (ended.ok() && !ended->has_value()) {
    stopped = Stop(*target, run, reason);
    // It may have ended before anybody could stop it.
    if (!stopped.ok()) ended = FinalStatusOf(target->name);
  }
  if (!ended.ok()) return Complain(ended.status());
  if (ended->has_value()) {
    absl::PrintF("nothing to stop: %s\n", FormatEnd(**ended));
    return kExitOk;
  }
  if (!stopped.ok()) return Complain(stopped.status());
  absl::PrintF("%s\n", *stopped);
  return kExitOk;
}

}  // namespace parley

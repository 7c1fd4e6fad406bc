// Follows a run until it ends, also through a restart or a takeover.
#ifndef PARLEY_TOOLS_SHARED_AWAIT_RUN_H_
#define PARLEY_TOOLS_SHARED_AWAIT_RUN_H_

#include <optional>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "parley/v1/admin.pb.h"
#include "tools/shared/coordinator_connection.h"
#include "tools/shared/run_event.h"

namespace parley {

struct AwaitOptions {
  // How long the coordinator may be absent. python/parley/_connection.py has
  // the same limit.
  absl::Duration patience = absl::Minutes(2);
  // Whether to wait also for a coordinator that has never responded. Otherwise
  // that is an error at once, since its address may be wrong.
  bool await_first_response = false;
};

// Passes the events of `run` to `on_event`, until the run ends or `on_event`
// returns false. Returns the last status. An empty `run` is as for ResolveRun.
// If the target is the folder of a run that has ended, no coordinator is
// needed.
//
// Returns Unavailable if the coordinator stays absent, NotFound if it does not
// have the run or has another one of that name, and otherwise its refusal.
absl::StatusOr<v1::RunStatus> AwaitRun(
    CoordinatorConnection& coordinator, const std::string& run,
    absl::FunctionRef<bool(const WaitEvent&)> on_event,
    const AwaitOptions& options = {});

// Returns the last status if `target` is the folder of a run that has ended,
// and InvalidArgument if that is damaged.
absl::StatusOr<std::optional<v1::RunStatus>> FinalStatusOf(
    const std::string& target);

// Returns a text such as "run NAME finished: all rounds are done".
std::string FormatEnd(const v1::RunStatus& status);

}  // namespace parley

#endif  // PARLEY_TOOLS_SHARED_AWAIT_RUN_H_

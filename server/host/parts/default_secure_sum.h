// Decides once, when a run is submitted, whether it gets a secure sum that it
// has not asked for.
#ifndef PARLEY_SERVER_HOST_PARTS_DEFAULT_SECURE_SUM_H_
#define PARLEY_SERVER_HOST_PARTS_DEFAULT_SECURE_SUM_H_

#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "common/config/run_text.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// Returns whether runs of this kind have a secure sum by default, and this one
// has not decided for itself.
bool WantsSecureSum(const v1::RunConfig& config);

// Replaces `run` with the result of `load_secure`, or states in it why it
// cannot have a secure sum. `clients` are those that are connected and fit the
// run. Does nothing if the run has fewer than three sites.
void ChooseSecureSum(
    const std::vector<v1::Register>& clients,
    absl::FunctionRef<absl::StatusOr<WrittenRun>()> load_secure,
    WrittenRun& run);

}  // namespace parley

#endif  // PARLEY_SERVER_HOST_PARTS_DEFAULT_SECURE_SUM_H_

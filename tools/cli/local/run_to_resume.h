// Finds and checks the run that `parley run --resume` continues.
#ifndef PARLEY_TOOLS_CLI_LOCAL_RUN_TO_RESUME_H_
#define PARLEY_TOOLS_CLI_LOCAL_RUN_TO_RESUME_H_

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns the run folder PARENT/NAME-N with the highest N, or NotFound.
absl::StatusOr<std::string> LatestRunFolder(const std::string& parent,
                                            const std::string& name);

// Checks that new client processes can continue the run in `folder`. Creates
// the folder if there is none. Returns FailedPrecondition, with the reason, if
// the run is still active, has peers without checkpoints, or belongs to a
// queue, and AlreadyExists if the folder holds something other than a run.
absl::Status CheckResumable(const std::string& folder,
                            const v1::RunConfig& config);

// Returns whether clients carry something from round to round that is in no
// checkpoint of the coordinator: an algorithm's state, LOCAL tensors or a
// gossip peer's model.
bool ClientsKeepState(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_LOCAL_RUN_TO_RESUME_H_

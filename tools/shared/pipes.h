// Refuses pipes where a command's data is read by several programs, or again
// after a restart. A pipe yields its bytes only once.
#ifndef PARLEY_TOOLS_SHARED_PIPES_H_
#define PARLEY_TOOLS_SHARED_PIPES_H_

#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns InvalidArgument if `path` is a pipe. `reader` names who needs a file,
// such as "a run".
absl::Status CheckNotPipe(const std::string& path, absl::string_view reader);

// The same for the files that each client process of the run opens. `config`
// must be filled.
absl::Status CheckClientsReadNoPipe(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_TOOLS_SHARED_PIPES_H_

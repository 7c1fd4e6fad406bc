// Writes the run file for `parley submit APP`.
#ifndef PARLEY_TOOLS_CLI_QUEUE_APP_RUN_H_
#define PARLEY_TOOLS_CLI_QUEUE_APP_RUN_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace parley {

// Returns whether the argument is a folder or "@PUBLISHER/NAME".
bool NamesApp(const std::string& argument);

// `run_config` has the values of --run-config. The coordinator interprets them.
absl::StatusOr<std::string> RunFileForApp(
    const std::string& app, const std::vector<std::string>& run_config,
    int min_sites);

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_QUEUE_APP_RUN_H_

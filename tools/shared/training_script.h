// Starts the training script of a run with `loop` for `parley run`.
#ifndef PARLEY_TOOLS_SHARED_TRAINING_SCRIPT_H_
#define PARLEY_TOOLS_SHARED_TRAINING_SCRIPT_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "tools/shared/local_run.h"

namespace parley {

// If the run has `loop`, completes the options for so many sites, and has the
// script write start.file unless it exists. Returns InvalidArgument if the
// command line does not suit such a run, or the script fails.
absl::Status PrepareTrainingScript(std::optional<int64_t>& clients,
                                   LocalRun::Options& options);

// Returns the command of one site. A script has its own flags, so it finds its
// settings in the environment.
std::vector<std::string> TrainingScriptCommand(const LocalRun::Options& options,
                                               size_t site,
                                               const std::string& name,
                                               const std::string& server);

}  // namespace parley

#endif  // PARLEY_TOOLS_SHARED_TRAINING_SCRIPT_H_

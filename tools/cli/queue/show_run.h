// What `parley watch` and `parley submit --watch` print.
#ifndef PARLEY_TOOLS_CLI_QUEUE_SHOW_RUN_H_
#define PARLEY_TOOLS_CLI_QUEUE_SHOW_RUN_H_

#include <string>

#include "tools/shared/coordinator_connection.h"

namespace parley {

// Prints a run's progress and outcome, as text or as one line of JSON for each
// status. Returns the command's exit code.
int ShowRun(CoordinatorConnection& coordinator, const std::string& run,
            bool json);

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_QUEUE_SHOW_RUN_H_

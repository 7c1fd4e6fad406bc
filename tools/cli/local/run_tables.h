// Connects `parley run`, which also exists without the modules, to tables.
#ifndef PARLEY_TOOLS_CLI_LOCAL_RUN_TABLES_H_
#define PARLEY_TOOLS_CLI_LOCAL_RUN_TABLES_H_

#include <string>

#include "absl/status/status.h"
#include "tools/shared/local_run.h"

namespace parley {

// Sets the sites of a run. `target` is the flag of that name.
using TakeTables = absl::Status (*)(const std::string& target,
                                    LocalRun::Options* options);

// `take_tables` may be null.
int RunCommand(int argc, const char* const* argv, TakeTables take_tables);

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_LOCAL_RUN_TABLES_H_

// The run file that `parley data` suggests for CSV files.
#ifndef PARLEY_MODULES_TABLES_CLI_STARTER_RUN_H_
#define PARLEY_MODULES_TABLES_CLI_STARTER_RUN_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "modules/tables/cli/data_profile.h"

namespace parley {

// Returns a run file that trains on the files, which have a target. A single
// file is divided into parts, unless it needs options that only --data has;
// otherwise each file is for one client. Fails as PlanStarter does.
absl::StatusOr<std::string> RunFileFor(std::vector<DataProfile> profiles);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CLI_STARTER_RUN_H_

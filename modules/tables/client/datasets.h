// A site's named data sets, and the limits that a run inherits from them.
#ifndef PARLEY_MODULES_TABLES_CLIENT_DATASETS_H_
#define PARLEY_MODULES_TABLES_CLIENT_DATASETS_H_

#include <string>

#include "absl/status/statusor.h"
#include "client/session/run_data.h"
#include "common/features/rules/offered_datasets.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/site.pb.h"

namespace parley {

// Returns the data of one of the site's data sets, even a hidden one, with any
// copy in `copy_folder`.
absl::StatusOr<RunData> DataOfDataset(const v1::Site& site, int index,
                                      const std::string& copy_folder);

// The `data` of a data set that a command or SQL produces, without options.
inline constexpr char kOutputSpec[] = "csv:-";

// Returns the data set's command, SQL or files, for the site's administrator.
std::string DefinitionOf(const v1::SiteDataset& dataset);

// Refuses a run whose data set can no longer be opened. `site` is the run's.
// It may convert the whole file.
absl::Status CheckReadable(const v1::Site& site);

// Logs `error`, and returns what the coordinator may know of it.
absl::Status UnreadableDataset(const std::string& name,
                               const absl::Status& error);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CLIENT_DATASETS_H_

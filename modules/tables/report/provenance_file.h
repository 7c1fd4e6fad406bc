// Reads a run folder's provenance.json (modules/tables/FORMAT.md).
#ifndef PARLEY_MODULES_TABLES_REPORT_PROVENANCE_FILE_H_
#define PARLEY_MODULES_TABLES_REPORT_PROVENANCE_FILE_H_

#include <string>

#include "absl/status/statusor.h"
#include "parley/v1/provenance.pb.h"

namespace parley {

// A run has that file once its survey is over or it has ended. Without it, this
// returns what the folder's other files say, and counts the rows of any
// data.train. Returns InvalidArgument if the file is damaged.
absl::StatusOr<v1::Provenance> ReadProvenance(const std::string& folder);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_REPORT_PROVENANCE_FILE_H_

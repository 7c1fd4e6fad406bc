// Compares the data sets that sites offer, for parley sites. The sites' texts
// are untrusted, and are escaped.
#ifndef PARLEY_TOOLS_CLI_QUEUE_DATASET_DIFFERENCES_H_
#define PARLEY_TOOLS_CLI_QUEUE_DATASET_DIFFERENCES_H_

#include <string>

#include "absl/status/statusor.h"
#include "parley/v1/admin.pb.h"

namespace parley {

// Returns a line for each data set in which the sites differ. What a site does
// not state is not a difference.
std::string FormatDatasetDifferences(const v1::ListSitesReply& reply);

// Returns a table with a row for each variant of each column, or NotFound if no
// site offers the data set.
absl::StatusOr<std::string> FormatDatasetColumns(
    const v1::ListSitesReply& reply, const std::string& name);

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_QUEUE_DATASET_DIFFERENCES_H_

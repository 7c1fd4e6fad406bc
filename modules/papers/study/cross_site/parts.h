// Treats the partitions of data.train as sites.
#ifndef PARLEY_MODULES_PAPERS_STUDY_CROSS_SITE_PARTS_H_
#define PARLEY_MODULES_PAPERS_STUDY_CROSS_SITE_PARTS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Both require a filled and valid run with data.train, and return the errors of
// reading it.

// Returns the values of partition.by_column, or else the clients' names.
absl::StatusOr<std::vector<std::string>> PartNames(const v1::RunConfig& config);

// Fits any data.prepare to the training rows of these parts alone, as a survey
// of real sites would. PrepareTrain would use those of all parts.
absl::Status PrepareParts(const std::vector<int64_t>& parts,
                          v1::RunConfig* config);

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_STUDY_CROSS_SITE_PARTS_H_

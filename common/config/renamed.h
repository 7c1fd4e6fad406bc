// Run-file fields that have both a current name and a name from Parley 0.1.
#ifndef PARLEY_COMMON_CONFIG_RENAMED_H_
#define PARLEY_COMMON_CONFIG_RENAMED_H_

#include <string>

#include "absl/strings/string_view.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Maps "run.evaluation.test_set" to "run.evaluation.central" and vice versa.
// Returns an empty string if the field has only one name.
std::string OtherName(absl::string_view path);

// Moves values from the new fields to the old ones. If both are set and differ,
// leaves them for ValidateRun to report.
void UseOldNames(v1::Evaluation* evaluation);
// Moves values from the old fields to the new ones, for display.
void UseNewNames(v1::Evaluation* evaluation);

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_RENAMED_H_

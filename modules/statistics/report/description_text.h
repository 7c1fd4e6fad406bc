// Prints a description (description.json) for people and for spreadsheets.
#ifndef PARLEY_MODULES_STATISTICS_REPORT_DESCRIPTION_TEXT_H_
#define PARLEY_MODULES_STATISTICS_REPORT_DESCRIPTION_TEXT_H_

#include <string>

#include "absl/status/statusor.h"
#include "common/base/json.h"

namespace parley {

// All of these return InvalidArgument if the description is damaged.

// Returns the provenance, Table 1 by group and by site, any further tables,
// and their notes.
absl::StatusOr<std::string> DescriptionText(const Json& description);

// Returns any weighted table or correlations, or else Table 1 with all of its
// columns. With `curves`, returns the survival table.
absl::StatusOr<std::string> DescriptionCsv(const Json& description,
                                           bool curves);

// Returns the provenance and the notes that belong to that CSV text, one on
// each line.
std::string DescriptionNotes(const Json& description, bool curves);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_REPORT_DESCRIPTION_TEXT_H_

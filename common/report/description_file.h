// Reads a run's description (description.json in modules/statistics/FORMAT.md).
#ifndef PARLEY_COMMON_REPORT_DESCRIPTION_FILE_H_
#define PARLEY_COMMON_REPORT_DESCRIPTION_FILE_H_

#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/base/json.h"

namespace parley {

// The result of an exact fit, in its run folder.
inline constexpr char kFitFile[] = "fit.json";

// Both return NotFound if the run has none, and InvalidArgument if it is
// damaged.
absl::StatusOr<Json> ReadDescription(const std::string& folder);
// `page` is the text of the run's report.html.
absl::StatusOr<Json> DescriptionInReport(absl::string_view page);

// Returns the data of a report's first run, or null if it has none. Returns
// InvalidArgument if the page is not a report.
absl::StatusOr<Json> RunInReport(absl::string_view page);

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_DESCRIPTION_FILE_H_

// Finds a run's exact fit in its folder or in its report.
#ifndef PARLEY_COMMON_REPORT_FIT_REPORT_H_
#define PARLEY_COMMON_REPORT_FIT_REPORT_H_

#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "parley/v1/fit.pb.h"

namespace parley {

// Both return NotFound if the run has no fit, and InvalidArgument if it is
// damaged. `path` is a fit.json or a report.html, and `page` the latter's text.
absl::StatusOr<v1::Fit> ReadFitFile(const std::string& path);
absl::StatusOr<v1::Fit> FitInReport(absl::string_view page);

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_FIT_REPORT_H_

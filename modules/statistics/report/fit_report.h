// Finds a run's exact fit in its folder or in its report.
#ifndef PARLEY_MODULES_STATISTICS_REPORT_FIT_REPORT_H_
#define PARLEY_MODULES_STATISTICS_REPORT_FIT_REPORT_H_

#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "modules/statistics/fit/fit_summary.h"

namespace parley {

// Both return NotFound if the run has no fit, and InvalidArgument if it is
// damaged. `path` is a fit.json, a summary's JSON or a report.html, and `page`
// a report's text. A fit.json has the provenance of the folder that it is in.
absl::StatusOr<AnsweredFit> ReadFitFile(const std::string& path);
absl::StatusOr<AnsweredFit> FitInReport(absl::string_view page);

// Returns what `parley summary` prints.
std::string FitSummaryText(const FitSummary& summary);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_REPORT_FIT_REPORT_H_

// report.html: runs as charts, in one file that needs nothing else.
//
// The page is page/: report.html frames report.css, body.html, Debian's
// Chart.js, data.js (what the data is), charts.js, direction.js, gossip.js,
// matrix.js and measures.js (draw), page.js (the rest) and report.js (starts
// it).
#ifndef PARLEY_COMMON_REPORT_HTML_REPORT_H_
#define PARLEY_COMMON_REPORT_HTML_REPORT_H_

#include <algorithm>
#include <string>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "common/report/report_run.h"

namespace parley {

inline constexpr char kReportFile[] = "report.html";

// A run with this tag is a step towards another result, such as a fold. Its
// report is made on request, and is stored neither in its folder nor at its
// sites.
inline constexpr char kNoReportTag[] = "no-report";
inline bool StoresReport(const v1::RunConfig& config) {
  return std::ranges::count(config.tags(), kNoReportTag) == 0;
}

// What the page shows: one JSON object in which no character means anything to
// HTML. page/data.js says what its members are.
std::string ReportJson(absl::Span<const ReportRun> runs);

// Returns the page that shows `json`, which is valid JSON from any source.
std::string ReportOfJson(absl::string_view json);
// The reverse. Returns InvalidArgument if `page` is not a report.
absl::StatusOr<Json> DataOfReport(absl::string_view page);

// Writes the page with these runs laid over each other. Replaces the file when
// whole; any code of the file system.
absl::Status WriteHtmlReport(absl::Span<const ReportRun> runs,
                             const std::string& path);

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_HTML_REPORT_H_

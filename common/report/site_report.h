// What a run's sites get of its report.
#ifndef PARLEY_COMMON_REPORT_SITE_REPORT_H_
#define PARLEY_COMMON_REPORT_SITE_REPORT_H_

#include <string>

#include "common/base/json.h"

namespace parley {

// Returns a report's data (page/data.js) without the errors that sites have
// reported, the coordinator's run file, and markup.
Json ReportForSites(const Json& data);

// Returns a report's data with the pooled figures and those of `site`, but
// without those of any other site.
Json WithoutOtherSites(const Json& data, const std::string& site);

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_SITE_REPORT_H_

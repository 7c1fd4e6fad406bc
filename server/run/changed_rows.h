// Finds out whether the sites have trained on other rows than they reported in
// the survey.
#ifndef PARLEY_SERVER_RUN_CHANGED_ROWS_H_
#define PARLEY_SERVER_RUN_CHANGED_ROWS_H_

#include <string>

#include "absl/status/status.h"
#include "common/report/report_run.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Adds a warning to `run` and its provenance if the rounds in `folder` have had
// another number of rows. The rounds of a private run do not show that number.
absl::Status WarnOfChangedRows(const v1::RunConfig& config,
                               const std::string& folder, ReportRun& run);

}  // namespace parley

#endif  // PARLEY_SERVER_RUN_CHANGED_ROWS_H_

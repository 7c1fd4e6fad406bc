// What a workload adds to a run's report.
#ifndef PARLEY_COMMON_REPORT_HOOKS_H_
#define PARLEY_COMMON_REPORT_HOOKS_H_

#include <string>

#include "absl/status/status.h"
#include "common/config/workload.h"
#include "common/report/report_run.h"
#include "parley/v1/run.pb.h"

namespace parley {

// The members are null if the workload has no result of its own.
struct WorkloadReport {
  // The name of the result in the page's data. A script in page/workloads adds
  // a function that shows it to `workloadViews`.
  const char* name = nullptr;
  // Sets run->result if the run's folder has one, and run->provenance if the
  // result has its own. It may use run->chosen.
  absl::Status (*read)(const std::string& folder, const v1::RunConfig&,
                       ReportRun* run) = nullptr;
  bool shows_early = false;  // The live page has it before the run has ended.
};

WorkloadReport WorkloadReportOf(const Workload& workload);

#define PARLEY_ROW(name) WorkloadReport name##Report();
PARLEY_WORKLOADS(PARLEY_ROW)
#undef PARLEY_ROW

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_HOOKS_H_

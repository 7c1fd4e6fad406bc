// What modules add to a run's report.
#ifndef PARLEY_COMMON_REPORT_HOOKS_H_
#define PARLEY_COMMON_REPORT_HOOKS_H_

#include <functional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/base/hooks.h"
#include "common/config/workload.h"
#include "common/files/peer_models.h"
#include "common/report/report_run.h"
#include "parley/v1/run.pb.h"

namespace parley {

// The members are null if the workload has no result of its own.
struct WorkloadReport {
  // The name of the result in the page's data. A script in the module's report/
  // adds a function that shows it to `moduleViews`.
  const char* name = nullptr;
  // Sets run->result if the run's folder has one, and run->provenance if the
  // result has its own. It may use run->chosen.
  absl::Status (*read)(const std::string& folder, const v1::RunConfig&,
                       ReportRun* run) = nullptr;
  bool shows_early = false;  // The live page has it before the run has ended.
};

// Measures diagnostics.average_direction after a round of one run. Returns
// Cancelled if `keep_going`, which may be null, returns false.
using PeersMeter = std::function<absl::StatusOr<AverageDirectionReport>(
    int64_t round, const std::vector<NamedModel>& peers,
    std::function<bool()> keep_going)>;

struct ReportHooks {
  WorkloadTable<WorkloadReport> workloads;
  // Completes run->provenance, and adds its warnings to the run's.
  Hook<absl::Status(const std::string& folder, const v1::RunConfig&,
                    const CountedClients&, ReportRun* run)>
      add_provenance;
  Hook<Json(const v1::Provenance&)> provenance_json;
  Hook<std::string(const v1::Provenance&)> provenance_file;
  Hook<absl::StatusOr<PeersMeter>(const v1::RunConfig&)> make_meter;
};

inline WorkloadReport WorkloadReportOf(const Workload& workload) {
  return RowOf(HooksOf<ReportHooks>().workloads, workload);
}

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_HOOKS_H_

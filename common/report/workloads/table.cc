#include <array>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/report/hooks.h"
#include "modules/statistics/fit/fit_file.h"
#include "modules/statistics/fit/fit_summary.h"
#include "modules/statistics/report/fit_report.h"
#include "modules/tables/survey/provenance.h"

namespace parley {
namespace {

absl::Status ReadFit(const std::string& folder, const v1::RunConfig&,
                     ReportRun* run) {
  const auto fit = ReadFitFile(absl::StrCat(folder, "/", kFitFile));
  if (absl::IsNotFound(fit.status())) return absl::OkStatus();
  PARLEY_RETURN_IF_ERROR(fit.status());
  run->result = SummarizeFit(*fit, kUsualLevel).json;
  run->provenance = ProvenanceOfFit(fit->provenance, fit->fit);
  return absl::OkStatus();
}

}  // namespace

WorkloadReport FitReport() { return {.name = "fit", .read = ReadFit}; }
WorkloadReport MessagesReport() { return {}; }
// Any run may have a description, which is ReportRun::description.
WorkloadReport DescriptionReport() { return {}; }
WorkloadReport ValidationReport() { return {}; }
WorkloadReport TrainingReport() { return {}; }

WorkloadReport WorkloadReportOf(const Workload& workload) {
#define PARLEY_ROW(name) name##Report,
  static constexpr std::array kRows = {PARLEY_WORKLOADS(PARLEY_ROW)};
#undef PARLEY_ROW
  return kRows[workload.index()]();
}

}  // namespace parley

#include "tools/cli/analysis/fit_output.h"

#include <cstdio>
#include <filesystem>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/status_macros.h"
#include "common/report/csv_writer.h"
#include "common/report/fit_report.h"
#include "common/report/text_table.h"
#include "common/statistics/fit_file.h"
#include "server/store/run_store.h"
#include "tools/cli/local/run_folder.h"
#include "tools/cli/queue/run_files.h"

namespace parley {
namespace {

absl::Status NoExactFit(const std::string& run, const std::string& state) {
  return absl::NotFoundError(absl::StrCat(
      run, " has no exact fit", state,
      ". A run writes one when it finishes, if its run file has local { newton "
      "{} } and the model linear_regression, logistic, poisson or cox"));
}

}  // namespace

absl::StatusOr<AnsweredFit> FindFit(const AdminTarget& target,
                                    const std::string& run) {
  const std::string& source = target.name;
  std::error_code ignored;
  if (std::filesystem::is_regular_file(source, ignored)) {
    absl::StatusOr<AnsweredFit> fit = ReadFitFile(source);
    if (!absl::IsNotFound(fit.status())) return fit;
    return NoExactFit("the run", "");
  }
  for (const std::string& folder : {source, source + "/" + run}) {
    absl::StatusOr<AnsweredFit> fit = ReadFitFile(folder + "/" + kFitFile);
    if (!absl::IsNotFound(fit.status())) return fit;
    if (!std::filesystem::exists(folder + "/" + kRunFile, ignored)) continue;
    const absl::StatusOr<RunSummary> end = ReadRunSummary(folder);
    if (!end.ok() || end->state == "finished") return NoExactFit(folder, "");
    return NoExactFit(
        folder, absl::StrCat(" (", end->state, end->reason.empty() ? "" : ": ",
                             end->reason, ")"));
  }
  // A coordinator serves the fit as a part of the run's report.
  PARLEY_ASSIGN_OR_RETURN(const std::string page, FetchReportPage(target, run));
  absl::StatusOr<AnsweredFit> fit = FitInReport(page);
  if (!absl::IsNotFound(fit.status())) return fit;
  return NoExactFit(run.empty() ? "the coordinator's run" : run, "");
}

void FitOutput::AddTo(Flags& flags) {
  flags.Add("level", &level, "LEVEL",
            "Confidence level of the intervals. Default: 0.95.");
  flags.Add("csv", &csv, "",
            "Print the terms as CSV; notes go to standard error.");
  flags.Add("json", &json, "", "Print one JSON object.");
}

absl::Status FitOutput::Check() const {
  if (json && csv) {
    return absl::InvalidArgumentError(
        "--json and --csv cannot be used together");
  }
  if (!(level > 0 && level < 1)) {
    return absl::InvalidArgumentError(absl::StrCat(
        "--level must be between 0 and 1, such as 0.95, got ", level));
  }
  return absl::OkStatus();
}

void PrintFit(const AnsweredFit& fit, const FitOutput& output) {
  const FitSummary summary = SummarizeFit(fit, output.level);
  const std::string heading =
      VisibleLines(summary.heading) + VisibleLines(summary.provenance);
  const std::string notes = VisibleLines(summary.notes);
  if (output.json) {
    absl::PrintF("%s\n", summary.json.ToString());
  } else if (output.csv) {
    absl::PrintF("%s", CsvOfRecords(summary.records));
    std::fflush(stdout);
    absl::FPrintF(stderr, "%s%s", heading, notes);
  } else {
    absl::PrintF("%s", FitSummaryText(summary));
  }
}

}  // namespace parley

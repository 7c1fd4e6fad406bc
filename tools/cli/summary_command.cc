#include <cstdio>
#include <filesystem>
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/flags.h"
#include "common/base/status_macros.h"
#include "common/report/fit_report.h"
#include "common/statistics/fit_file.h"
#include "common/statistics/fit_summary.h"
#include "server/store/run_store.h"
#include "tools/cli/admin_target.h"
#include "tools/cli/command.h"
#include "tools/cli/csv_writer.h"
#include "tools/cli/run_files.h"
#include "tools/cli/run_folder.h"
#include "tools/cli/text_table.h"

namespace parley {
namespace {

absl::Status NoExactFit(const std::string& run, const std::string& state) {
  return absl::NotFoundError(absl::StrCat(
      run, " has no exact fit", state,
      ". A run writes one when it finishes, if its run file has local { newton "
      "{} } and the model linear_regression, logistic, poisson or cox"));
}

absl::StatusOr<v1::Fit> FindFit(const std::string& source,
                                const Security& security,
                                const std::string& run) {
  std::error_code ignored;
  if (std::filesystem::is_regular_file(source, ignored)) {
    absl::StatusOr<v1::Fit> fit = ReadFitFile(source);
    if (!absl::IsNotFound(fit.status())) return fit;
    return NoExactFit("the run", "");
  }
  for (const std::string& folder : {source, source + "/" + run}) {
    absl::StatusOr<v1::Fit> fit = ReadFitFile(folder + "/" + kFitFile);
    if (!absl::IsNotFound(fit.status())) return fit;
    if (!std::filesystem::exists(folder + "/" + kRunFile, ignored)) continue;
    const absl::StatusOr<RunSummary> end = ReadRunSummary(folder);
    if (!end.ok() || end->state == "finished") return NoExactFit(folder, "");
    return NoExactFit(
        folder, absl::StrCat(" (", end->state, end->reason.empty() ? "" : ": ",
                             end->reason, ")"));
  }
  // A coordinator serves the fit as a part of the run's report.
  PARLEY_ASSIGN_OR_RETURN(const std::string page,
                          FetchReportPage(source, security, run));
  absl::StatusOr<v1::Fit> fit = FitInReport(page);
  if (!absl::IsNotFound(fit.status())) return fit;
  return NoExactFit(run.empty() ? "the coordinator's run" : run, "");
}

}  // namespace

int SummaryCommand(int argc, const char* const* argv) {
  double level = kUsualLevel;
  std::string run;
  Security security;
  bool csv = false, json = false;
  Flags flags(
      {"parley summary", "RUN",
       "Prints the coefficients of an exact fit (local { newton {} }) in the\n"
       "columns' original units, with standard errors, odds, rate or hazard\n"
       "ratios, confidence intervals and p-values. RUN is a run folder, its\n"
       "fit.json or report.html, or a coordinator's address or queue folder.\n",
       "In the table, the interval is that of the ratio, if there is one. In\n"
       "CSV and JSON, low and high belong to the coefficient, and ratio_low\n"
       "and ratio_high to the ratio.\n"
       "\n"
       "Examples:\n"
       "  $ parley summary runs/heart-1\n"
       "  $ parley summary runs/heart-1 --level 0.99 --csv > odds.csv\n"
       "  $ parley summary localhost:7070 --run heart-2 --json\n"
       "\n"
       "Exit codes:\n"
       "  0  success\n"
       "  1  the run cannot be read or has no exact fit\n"
       "  2  invalid command line\n",
       0, 1});
  flags.Add("level", &level, "LEVEL",
            "Confidence level of the intervals. Default: 0.95.");
  flags.Add("csv", &csv, "",
            "Print the terms as CSV; notes go to standard error.");
  flags.Add("json", &json, "", "Print one JSON object.");
  AddRunFlag(flags, &run);
  AddSecurityFlags(flags, &security);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  if (json && csv) {
    return flags.UsageError(
        absl::InvalidArgumentError("--json and --csv cannot be used together"));
  }
  if (!(level > 0 && level < 1)) {
    return flags.UsageError(absl::InvalidArgumentError(absl::StrCat(
        "--level must be between 0 and 1, such as 0.95, got ", level)));
  }
  const auto source = TargetArgument(flags, security, "RUN");
  if (!source.ok()) return flags.UsageError(source.status());
  const auto fit = FindFit(*source, security, run);
  if (!fit.ok()) return Complain(fit.status());
  const FitSummary summary = SummarizeFit(*fit, level);
  const std::string heading = VisibleLines(summary.heading);
  const std::string notes = VisibleLines(summary.notes);
  if (json) {
    absl::PrintF("%s\n", summary.json.ToString());
  } else if (csv) {
    absl::PrintF("%s", CsvOfRecords(*summary.json.Find("terms")));
    std::fflush(stdout);
    absl::FPrintF(stderr, "%s%s", heading, notes);
  } else {
    absl::PrintF("%s\n%s\n%s", heading, AlignColumns(summary.table), notes);
  }
  return kExitOk;
}

}  // namespace parley

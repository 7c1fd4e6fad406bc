#include "modules/statistics/cli/fit_output.h"

#include <cstdio>
#include <filesystem>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/status_macros.h"
#include "common/report/csv_writer.h"
#include "common/report/description_file.h"
#include "modules/statistics/cli/description_output.h"
#include "modules/statistics/cli/plan_advice.h"
#include "modules/statistics/fit/fit_file.h"
#include "modules/statistics/report/fit_report.h"
#include "modules/statistics/report/sections.h"
#include "modules/statistics/report/text_table.h"
#include "modules/tables/survey/provenance.h"
#include "server/store/run_store.h"
#include "tools/shared/run_files.h"
#include "tools/shared/run_folder.h"

namespace parley {
namespace {

absl::Status NoExactFit(const std::string& run, const std::string& state) {
  return absl::NotFoundError(absl::StrCat(
      run, " has no exact fit", state,
      ". A run writes one when it finishes, if its run file has local { newton "
      "{} } and the model linear_regression, logistic, poisson or cox"));
}

// A result in each form that FitOutput can choose.
struct PrintedModel {
  Json json;
  std::string text;
  Json records;
  std::string notes;  // On the records.
};

void PrintModel(PrintedModel model, const FitOutput& output,
                const Json& cross_validation) {
  const std::string folds = SectionsText(cross_validation);
  if (!cross_validation.is_null())
    model.json.Set("cross_validation", cross_validation);
  const Warnings warnings = WarningsOfResult(model.json);
  if (output.json) {
    model.json.Replace("warnings", WarningsToJson(warnings));
    model.json.Set("text", model.text + folds);
    absl::PrintF("%s\n", model.json.ToString());
  } else if (output.csv) {
    absl::PrintF("%s", CsvOfRecords(model.records));
    std::fflush(stdout);
    absl::FPrintF(stderr, "%s%s", model.notes, folds);
  } else {
    absl::PrintF("%s%s", model.text, folds);
  }
  if (!output.events) return;
  for (const Warning& warning : warnings) {
    // The text has them all, but merged categories are easy to overlook.
    if (output.json || output.events->json || warning.code == kCategoriesMerged)
      output.events->Warn(warning);
  }
  WarnOfAdvice(output.plan, warnings, *output.events);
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

void PrintFit(const AnsweredFit& fit, const FitOutput& output,
              const Json& cross_validation) {
  const FitSummary summary = SummarizeFit(fit, output.level);
  PrintModel({summary.json, FitSummaryText(summary), summary.records,
              VisibleLines(summary.heading) + VisibleLines(summary.provenance) +
                  VisibleLines(summary.notes)},
             output, cross_validation);
}

absl::Status PrintTrainedModel(const RunPlace& place, const FitOutput& output,
                               const Json& cross_validation) {
  PARLEY_ASSIGN_OR_RETURN(const std::string page,
                          FetchReportPage(place.target, place.run));
  PARLEY_ASSIGN_OR_RETURN(const Json run, RunInReport(page));
  const auto member = [&run](const char* key) -> const Json& {
    return MemberOrNull(run, key);
  };
  PARLEY_ASSIGN_OR_RETURN(const v1::Provenance provenance,
                          ProvenanceFromJson(member("provenance")));
  const Json& best = MemberOrNull(member("chosen"), "round");
  std::vector<std::string> lines = {"Training has ended: " +
                                    TextOrEmpty(member("reason"))};
  if (!best.is_null())
    lines.push_back("The model is that of the best round, " + best.ToString() +
                    ".");
  for (const std::string& line : ProvenanceText(provenance))
    lines.push_back(line);

  const Json& importance = MemberOrNull(member("trees"), "importance");
  std::vector<std::vector<std::string>> table = {{"column", "gain", "splits"}};
  for (const Json& one : importance.items()) {
    table.push_back(
        {TextOrEmpty(MemberOrNull(one, "column")),
         absl::StrFormat("%.4g",
                         MemberOrNull(one, "gain").AsDouble().value_or(0)),
         MemberOrNull(one, "splits").ToString()});
  }
  const std::string text = VisibleLines(lines) +
                           (table.size() > 1 ? "\n" + AlignColumns(table) : "");
  Json json = Json::Object();
  for (const char* key : {"trees", "classes", "provenance"})
    json.Set(key, member(key));
  json.Set("best_round", best);
  PrintModel({json, text, importance, VisibleLines(lines)}, output,
             cross_validation);
  return absl::OkStatus();
}

}  // namespace parley

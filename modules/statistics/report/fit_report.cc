#include "modules/statistics/report/fit_report.h"

#include <filesystem>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/json.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/report/hooks.h"
#include "common/report/html_report.h"
#include "modules/statistics/fit/fit_file.h"
#include "modules/statistics/report/text_table.h"
#include "modules/statistics/rules/workloads.h"
#include "modules/tables/report/provenance_file.h"
#include "modules/tables/survey/provenance.h"
#include "tools/modules/table.h"

namespace parley {

absl::StatusOr<AnsweredFit> ReadFitFile(const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileReader::Open(path));
  PARLEY_ASSIGN_OR_RETURN(const std::string text, file->Read(0, file->size()));
  const absl::StatusOr<Json> json = Json::Parse(text);
  const bool is_summary = json.ok() && json->Find("level") != nullptr;
  if (is_summary || absl::StartsWith(text, "<")) {
    absl::StatusOr<AnsweredFit> fit =
        is_summary ? FitOfSummary(*json) : FitInReport(text);
    if (fit.ok() || absl::IsNotFound(fit.status())) return fit;
    return file->Invalid(fit.status().message());
  }
  const absl::StatusOr<v1::Fit> fit = FitFromJson(text);
  if (!fit.ok()) return file->Invalid(fit.status().message());
  const std::filesystem::path folder =
      std::filesystem::path(path).replace_filename(".");
  PARLEY_ASSIGN_OR_RETURN(const v1::Provenance provenance,
                          ReadProvenance(folder.string()));
  return AnsweredFit{*fit, provenance};
}

absl::StatusOr<AnsweredFit> FitInReport(absl::string_view page) {
  PARLEY_ASSIGN_OR_RETURN(const Json data, DataOfReport(page));
  const Json* const runs = data.Find("runs");
  if (runs == nullptr || runs->items().size() != 1) {
    return absl::InvalidArgumentError("the report is not of a single run");
  }
  const Json* const fit = runs->items()[0].Find("fit");
  if (fit == nullptr || fit->is_null()) {
    return absl::NotFoundError("the report has no exact fit");
  }
  return FitOfSummary(*fit);
}

std::string FitSummaryText(const FitSummary& summary) {
  std::string text = absl::StrCat(
      VisibleLines(summary.heading), VisibleLines(summary.provenance), "\n",
      AlignColumns(summary.table), "\n", VisibleLines(summary.notes));
  for (const SummarySection& section : summary.sections) {
    absl::StrAppend(&text, "\n", VisibleLines({section.title}),
                    AlignColumns(section.table), VisibleLines({section.note}));
  }
  return text;
}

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

void StatisticsModule::AddTo(ReportHooks& hooks) {
  hooks.workloads[kFitSetting] = {.name = "fit", .read = ReadFit};
}

}  // namespace parley

#include "common/report/fit_report.h"

#include <filesystem>

#include "absl/strings/match.h"
#include "common/base/json.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/report/provenance_file.h"
#include "common/statistics/fit_file.h"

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
  constexpr absl::string_view kStart = "id=\"data\">";
  const size_t start = page.find(kStart);
  if (start == page.npos) {
    return absl::InvalidArgumentError("this is not a report of Parley");
  }
  page.remove_prefix(start + kStart.size());
  // ReportJson escapes this character.
  PARLEY_ASSIGN_OR_RETURN(const Json data,
                          Json::Parse(page.substr(0, page.find('<'))));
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

}  // namespace parley

#include "modules/statistics/cli/description_output.h"

#include <cstdio>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/str_format.h"
#include "common/base/status_macros.h"
#include "common/report/description_file.h"
#include "modules/statistics/report/description_text.h"
#include "modules/statistics/report/sections.h"
#include "modules/tables/survey/provenance.h"
#include "tools/shared/command.h"
#include "tools/shared/run_files.h"

namespace parley {
namespace {

void AddWarningsOfParts(const Json& part, Warnings& warnings) {
  for (const auto& [key, value] : part.members()) {
    if (key == "warnings") {
      for (Warning& one : WarningsOfJson(value))
        warnings.push_back(std::move(one));
    } else if (key != "provenance") {
      AddWarningsOfParts(value, warnings);
    }
  }
}

}  // namespace

Warnings WarningsOfResult(const Json& result) {
  const auto provenance =
      ProvenanceFromJson(MemberOrNull(result, "provenance"));
  Warnings warnings = ProvenanceWarnings(provenance.value_or(v1::Provenance()));
  // Table 1 itself shows which columns it has, and what it withholds.
  if (result.Find("variables") != nullptr) {
    std::erase_if(warnings, [](const Warning& warning) {
      return warning.code == kColumnDropped ||
             warning.code == kCategoriesMerged;
    });
  }
  AddWarningsOfParts(result, warnings);
  return warnings;
}

void SendCautions(const Json& result, const EventPrinter& events) {
  if (!events.json) return;
  for (const Warning& warning : WarningsOfResult(result)) events.Warn(warning);
}

// A coordinator serves the description as a part of the run's report.
absl::StatusOr<Json> FetchDescription(const RunPlace& place) {
  PARLEY_ASSIGN_OR_RETURN(const std::string page,
                          FetchReportPage(place.target, place.run));
  return DescriptionInReport(page);
}

int PrintDescription(const absl::StatusOr<Json>& description, bool json,
                     bool csv, bool curves) {
  if (!description.ok()) return Complain(description.status());
  const absl::StatusOr<std::string> text =
      json  ? description->ToString() + "\n"
      : csv ? DescriptionCsv(*description, curves)
            : DescriptionText(*description);
  if (!text.ok()) return Complain(text.status());
  absl::PrintF("%s", *text);
  std::fflush(stdout);
  if (csv) absl::FPrintF(stderr, "%s", DescriptionNotes(*description, curves));
  return kExitOk;
}

}  // namespace parley

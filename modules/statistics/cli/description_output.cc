#include "modules/statistics/cli/description_output.h"

#include <cstdio>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "common/base/status_macros.h"
#include "common/report/description_file.h"
#include "modules/statistics/report/description_text.h"
#include "modules/statistics/report/sections.h"
#include "tools/cli/command.h"
#include "tools/cli/queue/run_files.h"

namespace parley {
namespace {

void AddCautionsInNotes(const Json& part, bool is_note,
                        std::vector<std::string>& warnings) {
  if (is_note && part.AsString() != nullptr) {
    absl::string_view note = *part.AsString();
    if (absl::ConsumePrefix(&note, "Caution: ")) warnings.emplace_back(note);
  }
  for (const Json& item : part.items())
    AddCautionsInNotes(item, is_note, warnings);
  for (const auto& [key, value] : part.members())
    AddCautionsInNotes(value, key == "note" || key == "notes", warnings);
}

}  // namespace

std::vector<std::string> WarningsOfResult(const Json& result) {
  std::vector<std::string> warnings;
  // Table 1 itself shows which columns it has, and what it withholds.
  const bool is_table = result.Find("variables") != nullptr;
  for (const std::string& line :
       TextsInList(MemberOrNull(MemberOrNull(result, "provenance"), "text"))) {
    if (line.starts_with("Warning: ") || line.starts_with("Left out: ") ||
        (!is_table &&
         (line.starts_with("Dropped: ") || line.starts_with("Merged: "))))
      warnings.emplace_back(absl::StripPrefix(line, "Warning: "));
  }
  AddCautionsInNotes(result, false, warnings);
  return warnings;
}

void SendCautions(const Json& result, const EventPrinter& events) {
  if (!events.json) return;
  for (const std::string& line : WarningsOfResult(result)) events.Warning(line);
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

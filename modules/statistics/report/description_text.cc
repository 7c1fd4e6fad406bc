#include "modules/statistics/report/description_text.h"

#include <algorithm>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/status_macros.h"
#include "common/base/visible_text.h"
#include "common/report/csv_writer.h"
#include "modules/statistics/report/sections.h"
#include "modules/statistics/report/text_table.h"
#include "modules/tables/survey/provenance.h"

namespace parley {
namespace {

using TextTable = std::vector<std::vector<std::string>>;

absl::StatusOr<TextTable> TextTableIn(const Json& object,
                                      const char* key = "table") {
  TextTable table;
  for (const Json& line : MemberOrNull(object, key).items()) {
    table.push_back(TextsInList(line));
  }
  if (table.empty() || absl::c_any_of(table, [&](const auto& line) {
        return line.size() < 3 || line.size() != table[0].size();
      })) {
    return absl::InvalidArgumentError(
        "the description is damaged or from a newer Parley version");
  }
  return table;
}

// Returns those columns of Table 1, with each variable's lines below its name.
std::string TableOneColumns(const TextTable& table,
                            const std::vector<size_t>& columns) {
  TextTable shown;
  for (size_t i = 0; i < table.size(); ++i) {
    if (i == 2 || (i > 2 && table[i][0] != table[i - 1][0])) {
      shown.emplace_back(columns.size() + 1)[0] = table[i][0];
    }
    // The bounds of uncertain quartiles may all be in other columns.
    if (absl::c_all_of(columns,
                       [&](size_t column) { return table[i][column].empty(); }))
      continue;
    shown.push_back({i == 0 ? "" : i == 1 ? table[i][0] : "  " + table[i][1]});
    for (const size_t column : columns)
      shown.back().push_back(table[i][column]);
  }
  return AlignColumns(std::move(shown));
}

std::string LinesInMember(const Json& object, const char* key) {
  return VisibleLines(TextsInList(MemberOrNull(object, key)));
}

// Returns the part whose table is printed as CSV, or null if there is none.
const Json* CsvPartOf(const Json& description, bool curves) {
  if (curves) return description.Find("survival");
  for (const char* key : {"weighted", "correlations"}) {
    if (const Json* const part = description.Find(key)) return part;
  }
  return &description;
}

// Parley 0.3 did not record it.
std::string ProvenanceLinesIn(const Json& description) {
  return LinesInMember(MemberOrNull(description, "provenance"), "text");
}

}  // namespace

absl::StatusOr<std::string> DescriptionText(const Json& description) {
  if (const Json* const validation = description.Find("validation")) {
    return VisibleLines({"Sites: " + ListNames(TextsInList(MemberOrNull(
                                         description, "sites")))}) +
           ProvenanceLinesIn(description) + SectionsText(*validation);
  }
  PARLEY_ASSIGN_OR_RETURN(const TextTable table, TextTableIn(description));
  const std::vector<Json>& strata = MemberOrNull(description, "strata").items();
  std::vector<size_t> by_outcome = {2}, by_site = {2};
  for (size_t i = 1; i < strata.size() && i + 2 < table[0].size(); ++i) {
    const bool site = TextOrEmpty(MemberOrNull(strata[i], "kind")) == "site";
    (site ? by_site : by_outcome).push_back(i + 2);
  }
  for (size_t i = std::max<size_t>(strata.size(), 1) + 2; i < table[0].size();
       ++i) {
    by_outcome.push_back(i);  // The tests.
  }
  const std::string by = TextOrEmpty(MemberOrNull(description, "by"));
  std::vector<std::string> sites =
      TextsInList(MemberOrNull(description, "sites"));
  const size_t count = sites.size();
  if (count > 20) {
    sites.resize(20);
    sites.emplace_back("...");
  }
  std::string text = absl::StrCat(count, count == 1 ? " site: " : " sites: ",
                                  VisibleText(absl::StrJoin(sites, ", ")), "\n",
                                  ProvenanceLinesIn(description), "\n");
  if (by_outcome.size() > 1 || by_site.size() == 1) {
    if (by_outcome.size() > 1) {
      absl::StrAppend(&text, "By ", by.empty() ? "outcome" : VisibleText(by),
                      "\n");
    }
    absl::StrAppend(&text, TableOneColumns(table, by_outcome), "\n");
  }
  if (by_site.size() > 1) {
    absl::StrAppend(&text, "By site\n", TableOneColumns(table, by_site), "\n");
  }
  text += LinesInMember(description, "notes");
  if (const Json* const weighted = description.Find("weighted")) {
    PARLEY_ASSIGN_OR_RETURN(const TextTable lines, TextTableIn(*weighted));
    std::vector<size_t> columns(lines[0].size() - 2);
    absl::c_iota(columns, 2);
    absl::StrAppend(&text, "\nWeighted\n", TableOneColumns(lines, columns),
                    "\n", LinesInMember(*weighted, "notes"));
  }
  if (const Json* const pairs = description.Find("correlations")) {
    PARLEY_ASSIGN_OR_RETURN(const TextTable lines, TextTableIn(*pairs));
    absl::StrAppend(&text, "\nCorrelations (Pearson)\n", AlignColumns(lines),
                    "\n", LinesInMember(*pairs, "notes"));
  }
  if (const Json* const survival = description.Find("survival")) {
    PARLEY_ASSIGN_OR_RETURN(const TextTable curves, TextTableIn(*survival));
    absl::StrAppend(&text, "\nSurvival (",
                    survival->Find("weights") ? "weighted " : "",
                    "Kaplan-Meier)\n", AlignColumns(curves), "\n");
    if (const auto medians = TextTableIn(*survival, "medians"); medians.ok()) {
      absl::StrAppend(&text, AlignColumns(*medians), "\n");
    }
    text += LinesInMember(*survival, "notes");
  }
  return text;
}

absl::StatusOr<std::string> DescriptionCsv(const Json& description,
                                           bool curves) {
  if (const Json* const validation = description.Find("validation"))
    return RecordsCsv(*validation);
  const Json* const part = CsvPartOf(description, curves);
  if (part == nullptr) {
    return absl::InvalidArgumentError(
        "the description has no survival curves; they need --time, "
        "or describe.survival in the run file");
  }
  PARLEY_ASSIGN_OR_RETURN(const TextTable table, TextTableIn(*part));
  std::string text;
  for (const auto& cells : table) {
    std::string line;
    for (size_t i = 0; i < cells.size(); ++i) {
      // The first two columns have labels, and a category may be named "-".
      AddCell({}, i >= 2 && cells[i] == "-" ? "NA" : VisibleText(cells[i]),
              &line);
    }
    absl::StrAppend(&text, line, "\n");
  }
  return text;
}

std::string DescriptionNotes(const Json& description, bool curves) {
  const Json* const part = CsvPartOf(description, curves);
  return ProvenanceLinesIn(description) +
         (part == nullptr ? "" : LinesInMember(*part, "notes")) +
         LinesInMember(MemberOrNull(description, "validation"), "notes");
}

}  // namespace parley

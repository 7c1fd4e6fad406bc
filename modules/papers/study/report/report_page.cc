#include "modules/papers/study/report/report_page.h"

#include <filesystem>
#include <system_error>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "common/base/flags.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"

namespace parley {
namespace {

constexpr char kReportStyle[] = R"(
:root { color-scheme: light dark; --paper: #fff; --ink: #1d2127;
        --quiet: #5b6470; --rule: #d9dde3; }
@media screen and (prefers-color-scheme: dark) {
  :root { --paper: #16191e; --ink: #e3e6ea; --quiet: #9aa3af; --rule: #363c46; }
  .c0 { color: #4ba3e3; } .c1 { color: #f58a45; } .c2 { color: #35c79b; }
  .c3 { color: #e08cc4; } .c4 { color: #e9c046; } .c5 { color: #9bdcf7; }
  .c6 { color: #a993f0; } .c7 { color: #c2a27c; }
}
body { max-width: 1240px; margin: 0 auto; padding: 16px; color: var(--ink);
       background: var(--paper); font: 15px/1.5 system-ui, sans-serif;
       overflow-wrap: break-word; }
h1 { margin-bottom: 0; }
h2, summary { font-size: 19px; font-weight: 600; margin: 32px 0 8px; }
summary { cursor: pointer; }
h3 { font-size: 15px; margin: 20px 0 4px; }
p, li, figcaption { max-width: 900px; }
li { margin: 6px 0; }
.quiet, figcaption { color: var(--quiet); font-size: 13px; margin: 4px 0; }
.scroll, pre { overflow-x: auto; }
table { border-collapse: collapse; font-size: 13px;
        font-variant-numeric: tabular-nums; }
th, td { padding: 3px 14px 3px 0; text-align: left;
         border-bottom: 1px solid var(--rule); }
th { vertical-align: bottom; }
td { white-space: nowrap; vertical-align: top; }
td.long { white-space: normal; min-width: 260px; }
#claims { margin-top: 16px; }
#claims td:last-child { font-weight: 600; }
figure { margin: 0; break-inside: avoid; }
.paper { fill: var(--paper); }
.ink { color: var(--ink); }
footer.quiet { margin-top: 32px; }
)";

constexpr size_t kLongCell = 48;  // Cells with more bytes are wrapped.

// Returns "" if `text` is empty.
std::string Element(absl::string_view tag, absl::string_view text,
                    absl::string_view attributes = "") {
  if (text.empty()) return "";
  return absl::StrCat("<", tag, attributes, ">", EscapeMarkup(text), "</", tag,
                      ">\n");
}

std::string Quiet(absl::string_view text) {
  return Element("p", text, " class=\"quiet\"");
}

std::string FigureTag(const std::string& name) {
  return absl::StrCat("<figure id=\"", EscapeMarkup(name), "\">");
}

std::string TableHtml(const ReportPage::Table& table) {
  if (table.rows.empty()) return "";
  std::string html =
      Element("h3", table.title) + "<div class=\"scroll\"><table>\n<tr>";
  for (const std::string& name : table.head) {
    absl::StrAppend(&html, "<th>", EscapeMarkup(name), "</th>");
  }
  for (const std::vector<std::string>& row : table.rows) {
    html += "</tr>\n<tr>";
    for (const std::string& cell : row) {
      absl::StrAppend(&html,
                      cell.size() > kLongCell ? "<td class=\"long\">" : "<td>",
                      EscapeMarkup(cell), "</td>");
    }
  }
  return absl::StrCat(html, "</tr>\n</table></div>\n", Quiet(table.caption));
}

ReportPage::Table ClaimsTable(const std::vector<Claim>& claims) {
  ReportPage::Table table = {
      .caption =
          "Brackets are 95 % confidence intervals. A claim is supported if the "
          "whole interval is on the claimed side of the threshold, "
          "contradicted if it is on the other side, and otherwise "
          "inconclusive.",
      .head = {"The paper's claim", "The paper's evidence", "Our measurement",
               "Verdict"}};
  for (const Claim& row : claims) {
    table.rows.push_back(
        {row.claim, row.evidence, row.measurement, NameOf(row.verdict)});
  }
  return table;
}

std::string SectionHtml(const ReportPage::Section& section) {
  std::string html;
  for (const std::string& text : section.paragraphs) html += Element("p", text);
  for (const ReportPage::Table& table : section.tables) {
    html += TableHtml(table);
  }
  for (const Figure& figure : section.figures) {
    absl::StrAppend(&html, FigureTag(figure.name), Element("h3", figure.title),
                    "<div class=\"scroll\">", FigureSvg(figure), "</div>",
                    Element("figcaption", figure.caption), "</figure>\n");
  }
  html += Element("pre", section.listing);
  if (html.empty()) return "";
  return section.folded
             ? absl::StrCat("<details>", Element("summary", section.title),
                            html, "</details>\n")
             : absl::StrCat("<section>", Element("h2", section.title), html,
                            "</section>\n");
}

// Returns the table and its caption, without its title.
std::string TableMarkdown(const ReportPage::Table& table) {
  const auto line = [](std::vector<std::string> cells) {
    for (std::string& cell : cells) {
      absl::StrReplaceAll({{"\\", "\\\\"},
                           {"|", "\\|"},
                           {"*", "\\*"},
                           {"`", "\\`"},
                           {"](", "]\\("},
                           {"<", "&lt;"},
                           {"\n", " "}},
                          &cell);
    }
    return absl::StrCat("| ", absl::StrJoin(cells, " | "), " |\n");
  };
  std::string text = line(table.head);
  for (size_t i = 0; i < table.head.size(); ++i) text += "|---";
  text += "|\n";
  for (const std::vector<std::string>& row : table.rows) text += line(row);
  if (table.caption.empty()) return text;
  return absl::StrCat(text, "\n", table.caption, "\n");
}

// Leaves the folder's other files alone, because they belong to the user.
absl::Status RemoveFiguresOf(const std::string& html,
                             const std::string& folder) {
  std::error_code error;
  for (std::filesystem::directory_iterator it(folder, error), end;
       !error && it != end; it.increment(error)) {
    if (it->path().extension() == ".svg" &&
        absl::StrContains(html, FigureTag(it->path().stem())) &&
        !std::filesystem::remove(it->path(), error)) {
      break;
    }
  }
  return absl::ErrnoToStatus(error.value(),
                             "cannot remove old figures from " + folder);
}

}  // namespace

Claim::Verdict Claim::IfAbove(const Interval& measured, double x) {
  if (measured.count == 0) return kNotMeasured;
  if (measured.Above(x)) return kSupported;
  return measured.Below(x) ? kContradicted : kInconclusive;
}

Claim::Verdict Claim::IfBelow(const Interval& measured, double x) {
  return IfAbove(
      {measured.count, -measured.mean, -measured.high, -measured.low}, -x);
}

const char* NameOf(Claim::Verdict verdict) {
  switch (verdict) {
    case Claim::kInconclusive:
      return "inconclusive";
    case Claim::kSupported:
      return "supported";
    case Claim::kContradicted:
      return "contradicted";
    case Claim::kNotMeasured:
      break;
  }
  return "not measured";
}

Json ClaimsJson(const std::vector<Claim>& claims) {
  Json all = Json::Array();
  for (const Claim& row : claims) {
    all.Add(Json::Object()
                .Set("claim", row.claim)
                .Set("evidence", row.evidence)
                .Set("measurement", row.measurement)
                .Set("verdict", NameOf(row.verdict)));
  }
  return all;
}

std::string ClaimsMarkdown(const std::vector<Claim>& claims) {
  return TableMarkdown(ClaimsTable(claims));
}

std::string ReportHtml(const ReportPage& page) {
  std::string html = absl::StrCat(
      "<!DOCTYPE html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\n"
      "<meta name=\"viewport\" content=\"width=device-width\">\n",
      Element("title", page.title + " · Parley"), "<style>", kReportStyle,
      "</style></head><body>\n", Element("h1", page.title),
      Quiet(page.subtitle));
  if (!page.claims.empty()) {
    absl::StrAppend(&html, "<div id=\"claims\">",
                    TableHtml(ClaimsTable(page.claims)), "</div>\n");
  }
  html += "<ul id=\"lead\">\n";
  for (const std::string& sentence : page.lead) html += Element("li", sentence);
  html += "</ul>\n";
  for (const std::string& note : page.notes) html += Quiet(note);
  for (const ReportPage::Section& section : page.sections) {
    html += SectionHtml(section);
  }
  return absl::StrCat(html, "<footer class=\"quiet\">Parley ", kVersion,
                      "</footer>\n</body></html>\n");
}

absl::Status WriteReportPage(const ReportPage& page,
                             const std::string& folder) {
  const std::string path = absl::StrCat(folder, "/", kStudyReportFile);
  const std::string figures = absl::StrCat(folder, "/", kStudyFiguresFolder);
  PARLEY_RETURN_IF_ERROR(MakeFolders(figures));
  PARLEY_RETURN_IF_ERROR(
      RemoveFiguresOf(ReadWhole(path).value_or(""), figures));
  for (const ReportPage::Section& section : page.sections) {
    for (const Figure& figure : section.figures) {
      PARLEY_RETURN_IF_ERROR(ReplaceFile(
          absl::StrCat(figures, "/", figure.name, ".svg"), FigureSvg(figure)));
    }
  }
  if (!page.claims.empty()) {
    PARLEY_RETURN_IF_ERROR(
        ReplaceFile(absl::StrCat(folder, "/", kStudyClaimsFile),
                    ClaimsMarkdown(page.claims)));
  }
  return ReplaceFile(path, ReportHtml(page));
}

absl::Status WriteStudyReport(const StudyReport& report,
                              const std::string& folder) {
  const auto write = [&folder](const char* name, const std::string& text) {
    return ReplaceFile(absl::StrCat(folder, "/", name), text);
  };
  PARLEY_RETURN_IF_ERROR(write(kStudyJsonFile, report.json.ToString() + "\n"));
  PARLEY_RETURN_IF_ERROR(write(kStudyCsvFile, report.csv));
  std::string tables;
  for (const ReportPage::Table& table : report.tables) {
    absl::StrAppend(&tables, tables.empty() ? "" : "\n", "## ", table.title,
                    "\n\n", TableMarkdown(table));
  }
  if (!tables.empty()) PARLEY_RETURN_IF_ERROR(write(kStudyTablesFile, tables));
  return WriteReportPage(report.page, folder);
}

}  // namespace parley

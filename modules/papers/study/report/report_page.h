// A study's report: one self-contained page without scripts, which follows the
// system's light or dark theme. All strings are plain text and are escaped.
#ifndef PARLEY_MODULES_PAPERS_STUDY_REPORT_REPORT_PAGE_H_
#define PARLEY_MODULES_PAPERS_STUDY_REPORT_REPORT_PAGE_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/base/json.h"
#include "modules/papers/study/report/figure.h"
#include "modules/statistics/math/interval.h"

namespace parley {

// Names within a study's folder.
inline constexpr char kStudyReportFile[] = "report.html";
inline constexpr char kStudyJsonFile[] = "study.json";
inline constexpr char kStudyCsvFile[] = "study.csv";
inline constexpr char kStudyFiguresFolder[] = "figures";
inline constexpr char kStudyClaimsFile[] = "claims.md";
inline constexpr char kStudyTablesFile[] = "table.md";

// A row of the table that compares a paper's claims with a study's results.
struct Claim {
  enum Verdict { kNotMeasured, kInconclusive, kSupported, kContradicted };

  // Judge the claim that a quantity is above, or below, `x`. It is supported if
  // the whole interval is on that side of `x`, contradicted if it is on the
  // other side, and otherwise inconclusive, as it is with a single seed.
  static Verdict IfAbove(const Interval& measured, double x);
  static Verdict IfBelow(const Interval& measured, double x);

  std::string claim = "";
  std::string evidence = "";     // the paper's, as far as we could read it
  std::string measurement = "";  // ours, with its interval and the threshold
  Verdict verdict = kNotMeasured;
};

const char* NameOf(Claim::Verdict verdict);  // such as "not measured"
// [{claim, evidence, measurement, verdict}]
Json ClaimsJson(const std::vector<Claim>& claims);
std::string ClaimsMarkdown(const std::vector<Claim>& claims);

struct ReportPage {
  struct Table {
    std::string title = "", caption = "";
    std::vector<std::string> head = {};
    std::vector<std::vector<std::string>> rows = {};  // no rows: not shown
  };
  // Members are shown in order. A section with only a title is omitted.
  struct Section {
    std::string title = "";
    std::vector<std::string> paragraphs = {};
    std::vector<Table> tables = {};
    std::vector<Figure> figures = {};  // names must be unique on the page
    std::string listing = "";          // such as the study file
    bool folded = false;               // until the reader opens it
  };

  std::string title = "", subtitle = "";
  std::vector<std::string> lead = {};  // summary sentences
  std::vector<Section> sections = {};
  std::vector<std::string> notes = {};  // small, right below the lead
  std::vector<Claim> claims = {};       // shown above the lead
};

std::string ReportHtml(const ReportPage& page);

// Writes report.html, figures/NAME.svg for each figure and, if there are
// claims, claims.md. Removes the previous report's stale figures. Returns any
// file system error.
absl::Status WriteReportPage(const ReportPage& page, const std::string& folder);

// All that a study writes and prints at its end.
struct StudyReport {
  ReportPage page;
  Json json;        // The content of study.json.
  std::string csv;  // The content of study.csv.
  Json summary;     // Printed if the command has --json.
  // Printed otherwise. The tables are also written to table.md.
  std::vector<ReportPage::Table> tables = {};
  std::vector<std::string> conclusions = {};
};

// Like WriteReportPage, but also writes the report's other files.
absl::Status WriteStudyReport(const StudyReport& report,
                              const std::string& folder);

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_STUDY_REPORT_REPORT_PAGE_H_

#include "modules/papers/cli/study_pipeline.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "common/base/status_macros.h"
#include "common/config/config_errors.h"
#include "modules/statistics/report/text_table.h"
#include "tools/shared/command.h"

namespace parley {
namespace {

absl::StatusOr<v1::StudyConfig> LoadStudyFile(const std::string& path,
                                              const StudyFlags& flags,
                                              Study& study) {
  PARLEY_ASSIGN_OR_RETURN(const std::string text, ReadConfigFile(path));
  PARLEY_ASSIGN_OR_RETURN(v1::StudyConfig config,
                          study.Load(text, path, flags));
  PARLEY_RETURN_IF_ERROR(flags.CheckCanRun(config.run()));
  return config;
}

// Returns the cells that --cells lists, in that order.
absl::StatusOr<std::vector<Cell>> ListedCells(const Study& study,
                                              const std::string& list) {
  const std::vector<std::string> names = absl::StrSplit(list, ',');
  const std::vector<Cell> all = study.CellsNamed(names);
  std::vector<Cell> cells;
  for (const std::string& name : names) {
    const auto found = std::ranges::find(all, name, &Cell::name);
    if (found == all.end()) {
      return absl::InvalidArgumentError(
          absl::StrCat("--cells: the study has no run named \"", name, "\""));
    }
    cells.push_back(*found);
  }
  return cells;
}

}  // namespace

int RunStudyFile(const std::string& path, const StudyFlags& flags,
                 Study& study) {
  absl::StatusOr<v1::StudyConfig> config = LoadStudyFile(path, flags, study);
  if (!config.ok()) return Complain(config.status(), kExitUsage);
  StudySession session(*std::move(config), flags, study.Rules());
  absl::Status ran;
  if (flags.cells.empty()) {
    const absl::StatusOr<StudyReport> report = study.Run(session);
    ran = report.ok() ? PublishReport(*report, session.folder(), flags.json)
                      : report.status();
  } else {
    absl::StatusOr<std::vector<Cell>> cells = ListedCells(study, flags.cells);
    if (!cells.ok()) return Complain(cells.status(), kExitUsage);
    ran = session.Run(&*cells).status();
  }
  return ran.ok() ? session.ExitCode() : Complain(ran);
}

absl::Status PublishReport(const StudyReport& report, const std::string& folder,
                           bool json) {
  PARLEY_RETURN_IF_ERROR(WriteStudyReport(report, folder));
  if (json) {
    absl::PrintF("%s\n", report.summary.ToString());
    return absl::OkStatus();
  }
  for (const ReportPage::Table& table : report.tables) {
    std::vector<std::vector<std::string>> rows = table.rows;
    rows.insert(rows.begin(), table.head);
    absl::PrintF("\n%s%s", VisibleLines({table.title}),
                 AlignColumns(std::move(rows)));
  }
  const bool has_tables = !report.tables.empty();
  absl::PrintF("%s%s", has_tables ? "\n" : "",
               VisibleLines(report.conclusions));
  absl::PrintF("  report  %s/%s\n", folder, kStudyReportFile);
  absl::PrintF("  figures %s/%s\n", folder, kStudyFiguresFolder);
  absl::PrintF("  numbers %s/%s, %s%s\n", folder, kStudyJsonFile, kStudyCsvFile,
               has_tables ? absl::StrCat(", ", kStudyTablesFile) : "");
  return absl::OkStatus();
}

}  // namespace parley

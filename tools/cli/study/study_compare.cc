#include <cstdio>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/status_macros.h"
#include "common/config/config_errors.h"
#include "common/files/file_io.h"
#include "tools/cli/command.h"
#include "tools/cli/models/csv_writer.h"
#include "tools/cli/study/study_command.h"
#include "tools/cli/study/study_session.h"
#include "tools/cli/text_table.h"
#include "tools/study/compare/load.h"
#include "tools/study/compare/report.h"
#include "tools/study/compare/stages.h"

namespace parley {
namespace compare {
namespace {

constexpr char kMarkdownFile[] = "table.md";

absl::StatusOr<Plan> LoadAsked(const std::string& path,
                               const StudyFlags& asked) {
  PARLEY_RETURN_IF_ERROR(asked.Check());
  PARLEY_ASSIGN_OR_RETURN(const std::string text, ReadConfigFile(path));
  PARLEY_ASSIGN_OR_RETURN(Plan plan, LoadPlan(text, path, asked.sets));
  for (const Candidate& candidate : plan.candidates) {
    if (asked.processes && candidate.run.has_faults()) {
      return absl::InvalidArgumentError(
          "--processes cannot be used with faults, which only the simulator "
          "can play");
    }
  }
  return plan;
}

absl::StatusOr<StudySummary> RunAndReport(const Plan& plan,
                                          StudySession& session) {
  for (const Candidate& candidate : plan.candidates) {
    if (candidate.refusal.empty()) continue;
    absl::FPrintF(stderr, "%s", VisibleLines({RefusalOf(candidate)}));
  }
  const std::string& folder = session.folder();
  const auto run = [&](std::vector<Cell>* cells) { return session.Run(cells); };
  std::vector<Comparison> comparisons;
  PARLEY_RETURN_IF_ERROR(RunStages(plan, folder, run, &comparisons));
  const bool interrupted = session.interrupted();
  const ReportPage page = PageOf(plan, comparisons, interrupted);
  std::string text, markdown;
  for (const ReportPage::Section& section : page.sections) {
    if (section.folded) continue;
    ReportPage::Table table = section.tables[0];
    const std::string title = absl::StrCat(section.title, ". ", table.title);
    absl::StrAppend(&markdown, markdown.empty() ? "" : "\n", "## ", title,
                    "\n\n", TableMarkdown(table));
    table.rows.insert(table.rows.begin(), table.head);
    absl::StrAppend(&text, "\n", VisibleLines({title}),
                    AlignColumns(table.rows));
  }
  const Json records = RecordsOf(plan, comparisons, interrupted);
  Json summary = Json::Object();
  summary.Set("name", plan.config.name())
      .Set("interrupted", interrupted)
      .Set("methods", records);
  PARLEY_RETURN_IF_ERROR(
      WriteReportFiles(page, summary, CsvOfRecords(records), folder));
  PARLEY_RETURN_IF_ERROR(
      ReplaceFile(absl::StrCat(folder, "/", kMarkdownFile), markdown));
  PARLEY_RETURN_IF_ERROR(WriteWinners(plan, comparisons, interrupted, folder));
  absl::StrAppend(&text, "\n", VisibleLines(page.notes),
                  VisibleLines(page.lead));
  return StudySummary{std::move(summary), std::move(text), kMarkdownFile};
}

}  // namespace
}  // namespace compare

int CompareCommand(int argc, const char* const* argv) {
  Flags flags(
      {"parley study compare", "FILE",
       "Compares methods on your data at equal rounds. The study file FILE\n"
       "holds a run file and the methods or values to compare; its format is\n"
       "in proto/parley/v1/study.proto. Each method is tuned on the clients'\n"
       "held-out rows and then repeated with several seeds, and clear losers\n"
       "are dropped early. The results are a table, a report and the best\n"
       "method's run file, winner.textproto.\n"
       "\n"
       "A run that diverges counts as finished. To resume an interrupted\n"
       "study, or to add methods to a finished one, repeat the command.\n",
       absl::StrCat(
           "Examples:\n"
           "  $ parley study compare "
           "examples/compare_quick.textproto\n"
           "  $ parley study compare FILE --set compare.repeats=20\n\n",
           kStudyExitCodes),
       1, 1});
  StudyFlags asked;
  asked.AddTo(&flags);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  const auto plan = compare::LoadAsked(flags.arguments()[0], asked);
  if (!plan.ok()) return Complain(plan.status(), kExitUsage);
  CellRules rules;
  rules.accepts_divergence = rules.records_cpu_time = true;
  StudySession session({"compare", plan->config, asked, rules});
  return session.Conduct(
      [&](const auto& names) { return compare::CellsNamed(*plan, names); },
      [&] { return compare::RunAndReport(*plan, session); });
}

}  // namespace parley

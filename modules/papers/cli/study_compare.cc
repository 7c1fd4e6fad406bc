#include <cstdio>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/status_macros.h"
#include "common/report/csv_writer.h"
#include "modules/papers/cli/study_pipeline.h"
#include "modules/papers/study/compare/load.h"
#include "modules/papers/study/compare/report.h"
#include "modules/papers/study/compare/stages.h"
#include "modules/statistics/report/text_table.h"

namespace parley {
namespace {

class CompareStudy final : public Study {
 public:
  absl::StatusOr<v1::StudyConfig> Load(const std::string& text,
                                       const std::string& path,
                                       const StudyFlags& flags) override {
    PARLEY_ASSIGN_OR_RETURN(plan_, compare::LoadPlan(text, path, flags.sets));
    for (const compare::Candidate& candidate : plan_.candidates) {
      PARLEY_RETURN_IF_ERROR(flags.CheckCanRun(candidate.run));
    }
    return plan_.config;
  }

  CellRules Rules() const override {
    CellRules rules;
    rules.accepts_divergence = rules.records_cpu_time = true;
    return rules;
  }

  std::vector<Cell> CellsNamed(
      const std::vector<std::string>& names) const override {
    return compare::CellsNamed(plan_, names);
  }

  absl::StatusOr<StudyReport> Run(CellExecutor& executor) override {
    for (const compare::Candidate& candidate : plan_.candidates) {
      if (candidate.refusal.empty()) continue;
      absl::FPrintF(stderr, "%s", VisibleLines({RefusalOf(candidate)}));
    }
    std::vector<compare::Comparison> results;
    PARLEY_RETURN_IF_ERROR(RunStages(plan_, executor, &results));
    const bool interrupted = executor.interrupted();
    PARLEY_RETURN_IF_ERROR(
        WriteWinners(plan_, results, interrupted, executor.folder()));
    StudyReport report = ReportOf(plan_, results, interrupted);
    report.csv = CsvOfRecords(*report.json.Find("methods"));
    return report;
  }

 private:
  compare::Plan plan_;
};

}  // namespace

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
  if (const auto code = asked.Parse(&flags, argc, argv)) return *code;
  CompareStudy study;
  return RunStudyFile(flags.arguments()[0], asked, study);
}

}  // namespace parley

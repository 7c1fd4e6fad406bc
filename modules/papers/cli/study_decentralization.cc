#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/report/csv_writer.h"
#include "modules/papers/cli/study_pipeline.h"
#include "modules/papers/study/decentralization/load.h"
#include "modules/papers/study/decentralization/lockstep_run.h"
#include "modules/papers/study/decentralization/report.h"
#include "modules/papers/study/decentralization/stages.h"
#include "modules/papers/study/decentralization/surfaces.h"

namespace parley {
namespace {

class DecentralizationStudy final : public Study {
 public:
  explicit DecentralizationStudy(bool quick) { results_.quick = quick; }

  absl::StatusOr<v1::StudyConfig> Load(const std::string& text,
                                       const std::string& path,
                                       const StudyFlags& flags) override {
    v1::StudyConfig& config = results_.study;
    PARLEY_ASSIGN_OR_RETURN(config,
                            decentralization::Load(text, path, flags.sets));
    if (results_.quick) decentralization::MakeQuick(&config);
    PARLEY_RETURN_IF_ERROR(
        decentralization::CheckExportedModel(config, flags.processes));
    if (flags.cells.empty()) {
      PARLEY_RETURN_IF_ERROR(decentralization::CheckBatchesFit(config));
    }
    return config;
  }

  CellRules Rules() const override { return decentralization::Rules(); }

  std::vector<Cell> CellsNamed(
      const std::vector<std::string>& names) const override {
    return decentralization::CellsNamed(results_.study, names);
  }

  absl::StatusOr<StudyReport> Run(CellExecutor& executor) override {
    PARLEY_RETURN_IF_ERROR(RunStages(executor, &results_));
    if (!executor.interrupted()) {
      PARLEY_RETURN_IF_ERROR(MeasureSurfaces(executor.folder(), &results_));
    }
    StudyReport report = ReportOf(results_);
    report.csv = CsvOfRecords(RunsJson(results_, /*curves=*/false));
    return report;
  }

 private:
  decentralization::Results results_;
};

}  // namespace

int DecentralizationCommand(int argc, const char* const* argv) {
  Flags flags(
      {"parley study decentralization", "FILE",
       "Measures how gossip training changes the solution, compared with\n"
       "centralized SGD (C-SGD; arXiv 2306.02913). Runs each arm (training\n"
       "configuration) in the study file FILE with several seeds, at a tuned\n"
       "or a linearly scaled step size, and writes one report. The format of\n"
       "FILE is in proto/parley/v1/decentralization.proto.\n"
       "\n"
       "Control runs (centralized SGD with noise) are simulated even with\n"
       "--processes. A run that diverges counts as finished. To resume an\n"
       "interrupted study, repeat the command.\n",
       absl::StrCat("Examples:\n"
                    "  $ parley study decentralization "
                    "examples/decentralization_quick.textproto\n"
                    "  $ parley study decentralization FILE --set "
                    "decentralization.repeats=20\n\n",
                    kStudyExitCodes),
       1, 1});
  bool quick = false;
  flags.Add("quick", &quick, "",
            "Run a smoke test with a tenth of the steps, three step\n"
            "sizes and three seeds. The default folder becomes\n"
            "studies/NAME-quick.");
  StudyFlags asked;
  if (const auto code = asked.Parse(&flags, argc, argv)) return *code;
  DecentralizationStudy study(quick);
  return RunStudyFile(flags.arguments()[0], asked, study);
}

}  // namespace parley

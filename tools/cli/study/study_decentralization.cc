#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/config_errors.h"
#include "tools/cli/command.h"
#include "tools/cli/study/study_command.h"
#include "tools/cli/study/study_session.h"
#include "tools/study/decentralization/answers.h"
#include "tools/study/decentralization/load.h"
#include "tools/study/decentralization/lockstep_run.h"
#include "tools/study/decentralization/report.h"
#include "tools/study/decentralization/stages.h"
#include "tools/study/decentralization/surfaces.h"

namespace parley {
namespace decentralization {
namespace {

absl::StatusOr<Results> LoadAsked(const std::string& path,
                                  const StudyFlags& asked, bool quick) {
  PARLEY_RETURN_IF_ERROR(asked.Check());
  PARLEY_ASSIGN_OR_RETURN(const std::string text, ReadConfigFile(path));
  PARLEY_ASSIGN_OR_RETURN(v1::StudyConfig study, Load(text, path, asked.sets));
  if (quick) MakeQuick(&study);
  PARLEY_RETURN_IF_ERROR(CheckExportedModel(study, asked.processes));
  if (asked.cells.empty()) PARLEY_RETURN_IF_ERROR(CheckBatchesFit(study));
  return Results{std::move(study), quick};
}

absl::StatusOr<StudySummary> RunAndReport(Results& results,
                                          StudySession& session) {
  const std::string& folder = session.folder();
  const auto run = [&](std::vector<Cell>* cells) { return session.Run(cells); };
  PARLEY_RETURN_IF_ERROR(RunStages(folder, run, &results));
  if (!session.interrupted()) {
    PARLEY_RETURN_IF_ERROR(MeasureSurfaces(folder, &results));
  }
  PARLEY_RETURN_IF_ERROR(WriteResults(results, folder));
  std::string text;
  for (const Answer& answer : AnswersOf(results)) {
    if (answer.leads) absl::StrAppend(&text, answer.sentence.words, "\n");
  }
  for (const std::string& caveat : CaveatsOf(results)) text += caveat + "\n";
  return StudySummary{SummaryOf(results), std::move(text)};
}

}  // namespace
}  // namespace decentralization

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
  asked.AddTo(&flags);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  auto loaded = decentralization::LoadAsked(flags.arguments()[0], asked, quick);
  if (!loaded.ok()) return Complain(loaded.status(), kExitUsage);
  StudySession session(
      {"decentralization", loaded->study, asked, decentralization::Rules()});
  return session.Conduct(
      [&](const auto& names) {
        return decentralization::CellsNamed(loaded->study, names);
      },
      [&] { return decentralization::RunAndReport(*loaded, session); });
}

}  // namespace parley

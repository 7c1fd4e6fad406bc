#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/status_macros.h"
#include "modules/papers/cli/commands.h"
#include "modules/papers/cli/study_pipeline.h"
#include "modules/papers/study/implicit_bias/paper_report.h"
#include "modules/papers/study/implicit_bias/report.h"
#include "tools/shared/command.h"

namespace parley {
namespace {

absl::StatusOr<implicit_bias::StudyResults> RunSweep(implicit_bias::Plan* plan,
                                                     CellExecutor& executor) {
  PARLEY_ASSIGN_OR_RETURN(const std::vector<CellState> states,
                          executor.Run(&plan->cells));
  // The slow theoretical analysis is skipped after Ctrl-C.
  return ReadStudyResults(*plan, executor.folder(), states,
                          !executor.interrupted());
}

class ImplicitBiasStudy final : public Study {
 public:
  absl::StatusOr<v1::StudyConfig> Load(const std::string& text,
                                       const std::string& path,
                                       const StudyFlags& flags) override {
    PARLEY_ASSIGN_OR_RETURN(plan_,
                            implicit_bias::LoadPlan(text, path, flags.sets));
    return plan_.config;
  }

  std::vector<Cell> CellsNamed(const std::vector<std::string>&) const override {
    return plan_.cells;
  }

  absl::StatusOr<StudyReport> Run(CellExecutor& executor) override {
    PARLEY_ASSIGN_OR_RETURN(const auto results, RunSweep(&plan_, executor));
    return ReportOf(results);
  }

 private:
  implicit_bias::Plan plan_;
};

// Runs each part of --paper in a subfolder, and publishes the combined report.
int StudiesOfPaper(const std::string& data, StudyFlags asked) {
  asked.folder = asked.FolderOf("local_gd_paper");
  auto parts = implicit_bias::LoadPaperParts(data, asked.folder, asked.sets);
  if (!parts.ok()) return Complain(parts.status(), kExitUsage);
  std::map<std::string, implicit_bias::StudyResults> results;
  int exit_code = kExitOk;
  for (implicit_bias::PaperPart& part : *parts) {
    if (!part.missing.empty()) {
      absl::FPrintF(
          stderr,
          "skipping the %s study: it needs a --data folder that contains %s\n",
          part.name, part.missing);
      continue;
    }
    const absl::Status allowed = asked.CheckCanRun(part.plan.config.run());
    if (!allowed.ok()) return Complain(allowed, kExitUsage);
    StudyFlags own = asked;
    own.folder = absl::StrCat(asked.folder, "/", part.name);
    const absl::Status ready = PreparePaperPart(part, own.folder);
    if (!ready.ok()) return Complain(ready);
    StudySession session(part.plan.config, own);
    auto ran = RunSweep(&part.plan, session);
    const absl::Status written =
        ran.ok() ? WriteStudyReport(ReportOf(*ran), own.folder) : ran.status();
    if (!written.ok()) return Complain(written);
    results.emplace(part.name, *std::move(ran));
    if (session.ExitCode() != kExitOk) exit_code = session.ExitCode();
    if (exit_code == kExitStopped) break;
  }
  const absl::Status published =
      PublishReport(PaperReportOf(*parts, results), asked.folder, asked.json);
  return published.ok() ? exit_code : Complain(published);
}

}  // namespace

int ImplicitBiasCommand(int argc, const char* const* argv) {
  Flags flags(
      {"parley study implicit-bias", "[FILE]",
       "Measures which solution Local-GD converges to (arXiv 2412.07971).\n"
       "Runs the sweep in the study file FILE and writes one report. The\n"
       "format of FILE is StudyConfig in proto/parley/v1/study.proto.\n"
       "\n"
       "Each run of the sweep has its own run file, which also works with\n"
       "parley run. To resume an interrupted study, repeat the command.\n",
       absl::StrCat(
           "Examples:\n"
           "  $ parley study implicit-bias examples/implicit_bias.textproto\n"
           "  $ parley study implicit-bias FILE --set run.stop.rounds=100 "
           "--dir "
           "short\n"
           "  $ parley study implicit-bias FILE --set "
           "implicit_bias.repeats=10\n"
           "  $ parley study implicit-bias --paper --data datasets\n"
           "  $ parley study implicit-bias FILE --processes\n"
           "  $ parley study implicit-bias FILE --slurm --sbatch=--time=60\n"
           "\n",
           kStudyExitCodes),
       0, 1});
  StudyFlags asked;
  bool paper = false;
  std::string data;
  flags.Add("paper", &paper, "",
            "Run the built-in studies for all of the paper's questions\n"
            "instead of FILE, and write a combined report. --set\n"
            "applies to each study.");
  flags.Add("data", &data, "DIR",
            "Folder with the MNIST, leukemia, colon, rcv1 and mushrooms\n"
            "data sets for --paper (see docs/local-gd.md). Studies\n"
            "whose data is missing are skipped.");
  if (const auto code = asked.Parse(&flags, argc, argv)) return *code;
  const char* wrong = nullptr;
  if (paper != flags.arguments().empty()) {
    wrong = "specify either FILE or --paper";
  }
  if (!paper && !data.empty()) wrong = "--data requires --paper";
  if (paper && !asked.cells.empty()) {
    wrong = "--cells cannot be used with --paper";
  }
  if (wrong != nullptr) {
    return flags.UsageError(absl::InvalidArgumentError(wrong));
  }
  if (paper) return StudiesOfPaper(data, asked);
  ImplicitBiasStudy study;
  return RunStudyFile(flags.arguments()[0], asked, study);
}

}  // namespace parley

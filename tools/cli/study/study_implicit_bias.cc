#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/status_macros.h"
#include "tools/cli/command.h"
#include "tools/cli/study/study_command.h"
#include "tools/cli/study/study_session.h"
#include "tools/study/implicit_bias/paper_report.h"
#include "tools/study/implicit_bias/report.h"

namespace parley {
namespace {

constexpr char kImplicitBias[] = "implicit-bias";

// Runs the unfinished cells and writes the report.
absl::StatusOr<StudyResults> RunImplicitBias(Study* study,
                                             StudySession& session) {
  PARLEY_ASSIGN_OR_RETURN(const CellsEnd end, session.Run(&study->cells.cells));
  // The slow theoretical analysis is skipped after Ctrl-C.
  PARLEY_ASSIGN_OR_RETURN(
      StudyResults results,
      ReadStudyResults(*study, session.folder(), end.states, !end.interrupted));
  PARLEY_RETURN_IF_ERROR(WriteStudyReport(results, session.folder()));
  return results;
}

int StudyOfFile(const std::string& path, const StudyFlags& asked) {
  absl::StatusOr<Study> study = LoadStudyFile(path, asked.sets);
  if (!study.ok()) return Complain(study.status(), kExitUsage);
  StudySession session({kImplicitBias, study->config, asked});
  return session.Conduct(
      [&](const auto&) { return study->cells.cells; },
      [&]() -> absl::StatusOr<StudySummary> {
        PARLEY_ASSIGN_OR_RETURN(const StudyResults results,
                                RunImplicitBias(&*study, session));
        std::string text;
        for (const std::string& line : results.verdict) text += line + "\n";
        return StudySummary{StudySummaryJson(results), std::move(text)};
      });
}

int StudiesOfPaper(const std::string& data, StudyFlags asked) {
  asked.folder = asked.FolderOf("local_gd_paper");
  auto parts = implicit_bias::LoadPaperParts(data, asked.folder, asked.sets);
  if (!parts.ok()) return Complain(parts.status(), kExitUsage);
  std::map<std::string, StudyResults> results;
  int exit_code = kExitOk;
  for (implicit_bias::PaperPart& part : *parts) {
    if (!part.missing.empty()) {
      absl::FPrintF(
          stderr,
          "skipping the %s study: it needs a --data folder that contains %s\n",
          part.name, part.missing);
      continue;
    }
    StudyFlags own = asked;
    own.folder = absl::StrCat(asked.folder, "/", part.name);
    const absl::Status ready = PreparePaperPart(part, own.folder);
    if (!ready.ok()) return Complain(ready);
    StudySession session({kImplicitBias, part.study.config, own});
    absl::StatusOr<StudyResults> ran = RunImplicitBias(&part.study, session);
    if (!ran.ok()) return Complain(ran.status());
    results.emplace(part.name, *std::move(ran));
    if (session.ExitCode() != kExitOk) exit_code = session.ExitCode();
    if (exit_code == kExitStopped) break;
  }
  const auto report = implicit_bias::PaperReportOf(*parts, results);
  const absl::Status written =
      WriteReportFiles(report.page, report.json, report.csv, asked.folder);
  if (!written.ok()) return Complain(written);
  std::string text;
  for (const Claim& claim : report.page.claims) {
    absl::StrAppendFormat(&text, "%-13s %s\n", NameOf(claim.verdict),
                          claim.claim);
  }
  for (const std::string& line : report.page.lead) text += line + "\n";
  StudySummary{report.json, text}.Print(asked.folder, asked.json);
  return exit_code;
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
  flags.Add("data", &data, "FOLDER",
            "Folder with the MNIST, leukemia, colon, rcv1 and mushrooms\n"
            "data sets for --paper (see docs/local-gd.md). Studies\n"
            "whose data is missing are skipped.");
  asked.AddTo(&flags);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  if (const absl::Status s = asked.Check(); !s.ok()) {
    return Complain(s, kExitUsage);
  }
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
  return paper ? StudiesOfPaper(data, asked)
               : StudyOfFile(flags.arguments()[0], asked);
}

}  // namespace parley

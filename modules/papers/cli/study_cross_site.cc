#include <cstdio>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/flags.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/report/csv_writer.h"
#include "common/setup/load.h"
#include "modules/papers/cli/commands.h"
#include "modules/papers/cli/queued_sites.h"
#include "modules/papers/study/cross_site/findings.h"
#include "modules/papers/study/cross_site/simulated_sites.h"
#include "modules/statistics/cli/study_flag.h"
#include "modules/statistics/report/text_table.h"
#include "modules/tables/cli/csv_argument.h"
#include "tools/shared/admin_target.h"
#include "tools/shared/command.h"

namespace parley {
namespace {

absl::StatusOr<std::map<std::string, std::string>> DataOfSites(
    absl::Span<const std::string> files, const std::string& target,
    bool has_outcome) {
  PARLEY_ASSIGN_OR_RETURN(const auto sites, ReadSiteFiles(files, target));
  std::map<std::string, std::string> data;
  for (const auto& [site, csv] : sites) {
    if (csv.target.empty() && !has_outcome) {
      return absl::InvalidArgumentError(
          "CSV files need --target COLUMN, or data.outcome in the run file");
    }
    data[site] = CsvArgumentOf(csv);
  }
  return data;
}

absl::StatusOr<WrittenRun> LoadCrossSiteRun(const std::string& file,
                                            std::vector<std::string> sets,
                                            size_t files, bool queue) {
  PARLEY_ASSIGN_OR_RETURN(const WrittenRun read, ReadWrittenRun(file, sets));
  PARLEY_RETURN_IF_ERROR(CheckCrossSite(read.written));
  const bool parts = read.written.data().has_train();
  if (parts + (files > 0) + queue != 1) {
    return absl::InvalidArgumentError(
        "the sites must be given in exactly one way: as data.train in the run "
        "file, or as CSV files or a coordinator's HOST:PORT after it");
  }
  if (files == 1) {
    return absl::InvalidArgumentError(
        "a cross-site study needs a CSV file for each of at least two sites");
  }
  if (files > 0) sets.push_back(absl::StrCat("cohort.min=", files));
  if (read.written.data().held_out() == 0) sets.push_back("data.held_out=0.3");
  return LoadWrittenRun(file, sets);
}

void PrintFindings(const CrossSiteFindings& findings, bool csv, bool json) {
  const std::string words = absl::StrCat(VisibleLines(findings.verdicts), "\n",
                                         VisibleLines(findings.notes));
  if (json) {
    absl::PrintF("%s\n", findings.json.ToString());
  } else if (csv) {
    absl::PrintF("%s", CsvOfRecords(*findings.json.Find("scores")));
    std::fflush(stdout);
    absl::FPrintF(stderr, "%s", words);
  } else {
    for (const auto& table : findings.tables) {
      absl::PrintF("%s\n", AlignColumns(table));
    }
    absl::PrintF("%s", words);
  }
}

}  // namespace

int CrossSiteCommand(int argc, const char* const* argv) {
  CrossSiteOptions options;
  std::string to, target;
  std::vector<std::string> sets;
  Security security;
  bool csv = false, json = false;
  Flags flags(
      {"parley study cross-site", "FILE [CSV... | HOST:PORT]",
       "Shows whether training together was worth it. Trains the run file's\n"
       "model on each site alone, on all sites, and on all but one, and\n"
       "evaluates each model on every site's held-out rows, with 95 %\n"
       "intervals. The sites are the partitions of data.train, the CSV\n"
       "files, or the clients of a coordinator's queue. For a queue, set\n"
       "cohort.min to the number of sites.\n",
       "Sites hold out 30 % of their rows unless the run file sets\n"
       "data.held_out. A model counts as better only if the two intervals do\n"
       "not overlap. Runs with `privacy` are refused.\n"
       "\n"
       "Repeat the command to continue after an interruption, or to print the\n"
       "results again. If a remote site's data has changed, use a new --dir.\n"
       "\n"
       "Examples:\n"
       "  $ parley study cross-site hospitals.textproto\n"
       "  $ parley study cross-site heart.textproto a.csv b.csv --target ill\n"
       "  $ parley study cross-site heart.textproto localhost:7070 --csv\n"
       "\n"
       "Exit codes:\n"
       "  0  the matrix was printed, even if some models are impossible\n"
       "  1  the federated model failed, or the study cannot continue\n"
       "  2  invalid command line or run file\n"
       "  3  a run was stopped\n",
       1, 101});
  flags.Add("target", &target, "COLUMN",
            "The outcome in the CSV files. A file may also be given\n"
            "as for parley-client: csv:FILE,target=y,ignore=id.");
  StudyFlag study;
  study.AddTo(flags);
  flags.Add("set", &sets, "FIELD=VALUE",
            "Override a field of the run file; may be repeated.");
  flags.Add("dir", &options.folder, "DIR",
            "Folder that keeps the finished runs.\n"
            "Default: studies/NAME-cross-site.");
  flags.Add("retry", &options.retry, "",
            "Try again the models that were not available.");
  flags.Add("csv", &csv, "",
            "Print the scores as CSV; verdicts go to standard error.");
  flags.Add("json", &json, "", "Print one JSON object.");
  AddSecurityFlags(flags, &security);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  if (const absl::Status s = study.Apply(flags, sets); !s.ok()) {
    return Complain(s, kExitUsage);
  }
  auto files = absl::MakeConstSpan(flags.arguments()).subspan(1);
  if (files.size() == 1 && NamesQueue(files[0])) {
    to = files[0];
    files = {};
  }
  if (json && csv) {
    return flags.UsageError(
        absl::InvalidArgumentError("--json and --csv cannot be used together"));
  }
  if (!target.empty() && files.empty()) {
    return flags.UsageError(
        absl::InvalidArgumentError("--target needs CSV files"));
  }
  // The study runs on this machine unless the command names a coordinator.
  const auto queue = to.empty() && security.tls.kit.empty()
                         ? absl::StatusOr<AdminTarget>(AdminTarget())
                         : TargetOrKit(to, security);
  if (!queue.ok()) return flags.UsageError(queue.status());
  to = queue->name;
  const auto run =
      LoadCrossSiteRun(flags.arguments()[0], sets, files.size(), !to.empty());
  if (!run.ok()) return Complain(run.status(), kExitUsage);
  const v1::Data& asked = run->written.data();
  const auto data = DataOfSites(
      files, target, !asked.outcome().empty() || !asked.formula().empty());
  if (!data.ok()) return flags.UsageError(data.status());
  if (options.folder.empty()) {
    options.folder =
        absl::StrCat("studies/", run->config.name(), "-cross-site");
  }

  absl::StatusOr<std::unique_ptr<SiteRunner>> runner;
  if (to.empty()) {
    runner = MakeSimulatedSites(run->config, *data, options.folder);
  } else {
    runner = MakeQueuedSites(*queue);
  }
  if (!runner.ok()) return Complain(runner.status());
  absl::FPrintF(stderr, "finished runs are kept in %s\n", options.folder);
  // Every simulated run repeats the warnings about the sites' data.
  bool redirect_log = to.empty();
  options.on_run = [&](const std::string& title) {
    const std::string log = options.folder + "/log";
    if (std::exchange(redirect_log, false) && LogToFile(log).ok()) {
      absl::FPrintF(stderr, "warnings about the data go to %s\n", log);
    }
    absl::FPrintF(stderr, "%s", VisibleLines({title}));
  };
  const auto matrix = RunCrossSite(*run, **runner, options);
  if (!matrix.ok()) {
    return Complain(matrix.status(), absl::IsCancelled(matrix.status())
                                         ? kExitStopped
                                         : kExitFailed);
  }
  PrintFindings(FindingsOfMatrix(*matrix, run->config), csv, json);
  return kExitOk;
}

}  // namespace parley

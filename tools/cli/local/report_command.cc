#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/flags.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/files/output.h"
#include "common/report/event_file.h"
#include "common/report/html_report.h"
#include "common/report/metrics_log.h"
#include "common/setup/load.h"
#include "server/store/recorded_run.h"
#include "server/store/run_store.h"
#include "tools/cli/command.h"
#include "tools/shared/admin_target.h"
#include "tools/shared/run_files.h"
#include "tools/shared/run_folder.h"

namespace parley {
namespace {

absl::StatusOr<ReportRun> ReadRun(const std::string& folder, bool alone) {
  PARLEY_ASSIGN_OR_RETURN(const RunSummary summary, ReadRunSummary(folder));
  PARLEY_ASSIGN_OR_RETURN(const RecordedRun recorded, ReadRunInFolder(folder));
  PARLEY_ASSIGN_OR_RETURN(ReportRun run,
                          ReadReportRun(folder, recorded.opened.config()));
  if (auto file = ReadWrittenRun(absl::StrCat(folder, "/", kRunFile));
      file.ok()) {
    run.run_file = std::move(file->text);
  }
  // Runs laid over each other often have one name, but never one folder.
  if (!alone) run.name = folder;
  run.state = summary.state;
  run.reason = summary.reason;
  return run;
}

absl::Status WriteReport(const std::vector<std::string>& folders,
                         const std::string& out) {
  PARLEY_RETURN_IF_ERROR(CheckOutputFile(out));
  std::vector<ReportRun> runs;
  for (const std::string& folder : folders) {
    PARLEY_ASSIGN_OR_RETURN(ReportRun run,
                            ReadRun(folder, folders.size() == 1));
    runs.push_back(std::move(run));
  }
  return WriteHtmlReport(runs, out);
}

// Copies the report that a coordinator wrote when the run ended.
absl::Status FetchReport(const AdminTarget& target, const std::string& run,
                         const std::string& out) {
  PARLEY_RETURN_IF_ERROR(CheckOutputFile(out));
  PARLEY_ASSIGN_OR_RETURN(const std::string page, FetchReportPage(target, run));
  return ReplaceFile(out, page);
}

// Each run in a folder of its own, as TensorBoard tells runs apart.
absl::Status WriteEvents(const std::vector<std::string>& folders,
                         const std::string& parent) {
  PARLEY_RETURN_IF_ERROR(CheckOutputFolder(parent));
  std::set<std::string> taken;
  for (const std::string& folder : folders) {
    PARLEY_ASSIGN_OR_RETURN(const RunSummary run, ReadRunSummary(folder));
    const std::filesystem::path path = std::filesystem::absolute(folder);
    const std::string own =
        absl::StrCat(parent, "/", path.lexically_normal().filename().string());
    if (!taken.insert(own).second) {
      return absl::InvalidArgumentError(
          absl::StrCat("two runs would both be written to ", own,
                       "; export them separately, to different folders"));
    }
    PARLEY_RETURN_IF_ERROR(MakeFolders(own));
    PARLEY_ASSIGN_OR_RETURN(
        const std::string file,
        WriteEventFile(absl::StrCat(folder, "/", kMetricsFile), run.started,
                       own));
    absl::PrintF("%s\n", file);
  }
  return absl::OkStatus();
}

}  // namespace

int ReportCommand(int argc, const char* const* argv) {
  std::string out, events, run;
  Security security;
  Flags flags(
      {"parley report", "RUN...",
       "Writes a self-contained HTML report with charts of a run's loss,\n"
       "accuracy, time, traffic and clients. RUN is a run folder. Several\n"
       "runs are overlaid for comparison. With a coordinator's HOST:PORT or\n"
       "--kit, it downloads the report of a run that has ended.\n",
       "Examples:\n"
       "  $ parley report runs/fashion_fedavg-1\n"
       "  $ parley report runs/fashion_fedavg-* --out compared.html\n"
       "  $ parley report runs/fashion_fedavg-* --tensorboard events\n"
       "  $ tensorboard --logdir events\n"
       "\n"
       "Exit codes:\n"
       "  0  success\n"
       "  1  cannot read a run or write the output\n"
       "  2  invalid command line\n",
       0, 64});
  flags.Add("out", &out, "FILE",
            "Output file. Default: RUN/report.html, or ./report.html\n"
            "for several runs or a download.");
  flags.Add("tensorboard", &events, "DIR",
            "Write TensorBoard event files to DIR/RUN instead of\n"
            "an HTML report.");
  AddRunFlag(flags, &run);
  AddSecurityFlags(flags, &security);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  if (!out.empty() && !events.empty()) {
    return flags.UsageError(absl::InvalidArgumentError(
        "--out and --tensorboard cannot be used together"));
  }
  const auto first = TargetArgument(flags, security, "RUN...");
  if (!first.ok()) return flags.UsageError(first.status());
  std::vector<std::string> folders = flags.arguments();
  std::error_code error;
  if (!run.empty() || (!std::filesystem::exists(first->name, error) &&
                       absl::StrContains(first->name, ':'))) {
    if (folders.size() > 1 || !events.empty()) {
      return flags.UsageError(absl::InvalidArgumentError(
          "comparing runs and --tensorboard need run folders, not a "
          "coordinator or --run"));
    }
    if (out.empty()) out = kReportFile;
    const absl::Status fetched = FetchReport(*first, run, out);
    if (!fetched.ok()) return Complain(fetched);
    absl::PrintF("%s\n", out);
    return kExitOk;
  }
  for (std::string& folder : folders) {
    while (folder.size() > 1 && folder.back() == '/') folder.pop_back();
  }
  if (!events.empty()) {
    const absl::Status written = WriteEvents(folders, events);
    return written.ok() ? kExitOk : Complain(written);
  }
  if (out.empty()) {
    out = folders.size() == 1 ? absl::StrCat(folders[0], "/", kReportFile)
                              : kReportFile;
  }
  if (const absl::Status written = WriteReport(folders, out); !written.ok()) {
    return Complain(written);
  }
  absl::PrintF("%s\n", out);
  return kExitOk;
}

}  // namespace parley

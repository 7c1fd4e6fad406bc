#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <system_error>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/flags.h"
#include "common/base/status_macros.h"
#include "common/base/visible_text.h"
#include "common/files/fence.h"
#include "server/host/queue_folder.h"
#include "server/host/run_removal.h"
#include "server/store/recorded_run.h"
#include "tools/cli/command.h"
#include "tools/cli/queue/closing_run.h"
#include "tools/shared/admin_target.h"
#include "tools/shared/coordinator_connection.h"
#include "tools/shared/progress.h"
#include "tools/shared/run_folder.h"

namespace parley {
namespace {

absl::StatusOr<uint64_t> AskToRemove(const AdminTarget& target,
                                     const std::string& run) {
  CoordinatorConnection coordinator(target);
  return RetryWhileClosing(
      [&] { return coordinator.Call(&AdminClient::Remove, run); });
}

// `parley-server --dir` accepts a folder that holds the user's own files too.
absl::Status CheckMadeForRun(const std::filesystem::path& folder) {
  const absl::StatusOr<RunOutline> run = ReadRunOutline(folder);
  std::error_code error;
  if (!run.ok() || !run->opened) {
    return absl::NotFoundError(absl::StrCat(
        "there is no readable run in ", folder.string(), "; see parley ls"));
  }
  // `parley run` accepts only an empty folder.
  if (std::filesystem::exists(folder / kServerLog, error))
    return absl::OkStatus();
  const std::string name = folder.filename();
  const size_t dash = name.find_last_not_of("0123456789");
  const bool numbered =
      dash != std::string::npos && dash + 1 < name.size() && name[dash] == '-';
  if (numbered && (name == run->opened->run() ||
                   name.substr(0, dash) == run->opened->run())) {
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(absl::StrCat(
      folder.string(),
      " is not named like a folder that Parley made for the run ",
      run->opened->run(), ", and may hold other files; delete it yourself"));
}

// Deletes the run `name` of a coordinator, a queue or another folder of runs.
absl::StatusOr<uint64_t> RemoveFrom(const AdminTarget& target,
                                    const std::string& name) {
  const std::filesystem::path parent(target.name);
  std::error_code error;
  if (!std::filesystem::is_directory(parent, error)) {
    return AskToRemove(target, name);
  }
  std::unique_ptr<QueueFolder> queue;  // Keeps a coordinator from starting.
  if (!std::filesystem::is_regular_file(parent / kQueueFile, error)) {
    PARLEY_RETURN_IF_ERROR(CheckMadeForRun(parent / name));
  } else if (IsRunning(target.name) || Candidacy::ExistsIn(target.name)) {
    return AskToRemove(target, name);
  } else {
    PARLEY_ASSIGN_OR_RETURN(queue, QueueFolder::Open(target.name));
  }
  PARLEY_RETURN_IF_ERROR(FinishRemovals(target.name));
  PARLEY_ASSIGN_OR_RETURN(const RemovedRun removed,
                          RemoveRun(target.name, name));
  return removed.bytes;
}

absl::StatusOr<uint64_t> RemoveFolder(const std::string& path,
                                      const Security& security) {
  std::error_code error;
  if (!std::filesystem::is_directory(path, error)) {
    return absl::NotFoundError(absl::StrCat(
        path,
        " is not a run folder; name a coordinator's run with --run NAME"));
  }
  std::filesystem::path folder(path);
  if (!folder.has_filename()) folder = folder.parent_path();  // "runs/x/"
  return RemoveFrom(
      {folder.has_parent_path() ? folder.parent_path() : ".", security},
      folder.filename());
}

}  // namespace

int RmCommand(int argc, const char* const* argv) {
  Security security;
  std::vector<std::string> runs;
  Flags flags(
      {"parley rm", "RUN_FOLDER... | HOST:PORT --run NAME",
       "Deletes runs that have ended, with their models, metrics and logs.\n"
       "This cannot be undone. It refuses a run that is queued or active, or\n"
       "from whose model such a run starts. A deleted run's name is not used\n"
       "again, and the sites' privacy ledgers keep their charges for it.\n",
       "Examples:\n"
       "  $ parley rm runs/fashion_fedavg-1 runs/fashion_fedavg-2\n"
       "  $ parley rm localhost:7070 --run fashion_fedavg-2\n"
       "  $ parley rm --kit alice.kit --run heart-3 --run heart-4\n"
       "\n"
       "Exit codes:\n"
       "  0  all the runs were deleted\n"
       "  1  a run was not found or was refused; the others were deleted\n"
       "  2  invalid command line\n",
       0, 100000});
  flags.Add("run", &runs, "NAME",
            "Run to delete from a coordinator or a queue's folder; may\n"
            "be repeated.");
  AddSecurityFlags(flags, &security);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  const auto target = TargetArgument(flags, security);
  if (!target.ok()) return flags.UsageError(target.status());
  const std::vector<std::string>& folders = flags.arguments();
  if (runs.empty() ? folders.empty() : folders.size() > 1) {
    return flags.UsageError(absl::InvalidArgumentError(
        "specify run folders, or one coordinator and --run NAME"));
  }
  if (std::ranges::count(runs, "") > 0) {
    return flags.UsageError(absl::InvalidArgumentError("--run is empty"));
  }
  int code = kExitOk;
  for (const std::string& run : runs.empty() ? folders : runs) {
    const absl::StatusOr<uint64_t> bytes =
        runs.empty() ? RemoveFolder(run, target->security)
                     : RemoveFrom(*target, run);
    if (bytes.ok()) {
      absl::PrintF("removed %s (%s)\n", VisibleText(run), FormatSize(*bytes));
    } else {
      code = Complain(bytes.status());
    }
  }
  return code;
}

}  // namespace parley

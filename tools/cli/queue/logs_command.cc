#include <cerrno>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <optional>
#include <string>
#include <thread>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "common/base/flags.h"
#include "common/base/mutex.h"
#include "common/base/status_macros.h"
#include "tools/cli/command.h"
#include "tools/shared/admin_target.h"
#include "tools/shared/await_run.h"
#include "tools/shared/coordinator_connection.h"
#include "tools/shared/event_printer.h"
#include "tools/shared/run_files.h"

namespace parley {
namespace {

constexpr std::chrono::seconds kReadEvery(1);

// Prints a file that grows, each time what is new.
class Printer {
 public:
  Printer(RunFiles files, v1::RunFile file)
      : files_(std::move(files)), file_(file) {}

  absl::Status Print() {
    absl::Status read = PrintFrom(offset_);
    // A full log begins anew, and so do the metrics of a run taken up again.
    if (absl::IsOutOfRange(read)) read = PrintFrom(offset_ = 0);
    std::fflush(stdout);
    return read;
  }

 private:
  absl::Status PrintFrom(uint64_t offset) {
    return files_.Read(file_, offset, [this](absl::string_view bytes) {
      if (std::fwrite(bytes.data(), 1, bytes.size(), stdout) < bytes.size()) {
        return absl::ErrnoToStatus(errno, "cannot write to standard output");
      }
      offset_ += bytes.size();
      return absl::OkStatus();
    });
  }

  RunFiles files_;
  const v1::RunFile file_;
  uint64_t offset_ = 0;
};

// Prints what comes until the run is over.
absl::Status Follow(Printer& printer, CoordinatorConnection& coordinator,
                    const std::string& run) {
  Mutex mu;
  CondVar changed;
  bool over = false;
  absl::Status printed;
  std::thread looks([&] {
    for (bool last = false; !last;) {
      const auto next = std::chrono::steady_clock::now() + kReadEvery;
      {
        MutexLock lock(mu);
        while (!over && changed.WaitUntil(mu, next)) {
        }
        last = over;
      }
      const absl::Status now = printer.Print();
      // A queued run has no log, and AwaitRun reports a lost coordinator.
      if (now.ok() || absl::IsNotFound(now) || IsUnreachable(now)) continue;
      MutexLock lock(mu);
      printed = now;
      last = true;
    }
  });
  const auto watched = AwaitRun(coordinator, run, [&](const WaitEvent& event) {
    EventPrinter().ConnectionChange(event);
    MutexLock lock(mu);
    return printed.ok();
  });
  {
    MutexLock lock(mu);
    over = true;
    changed.SignalAll();
  }
  looks.join();
  return watched.ok() ? printed : watched.status();
}

absl::Status PrintLog(const AdminTarget& target, const std::string& run,
                      v1::RunFile file, bool follow) {
  PARLEY_ASSIGN_OR_RETURN(RunFiles files, RunFiles::Of(target, run));
  Printer printer(std::move(files), file);
  if (!follow) return printer.Print();
  PARLEY_ASSIGN_OR_RETURN(const auto ended, FinalStatusOf(target.name));
  if (ended) return printer.Print();
  // AwaitRun waits only for a coordinator that has responded, and printing the
  // log so far may take long.
  CoordinatorConnection coordinator(target);
  coordinator.Call(&AdminClient::GetStatus, run).IgnoreError();
  const absl::Status printed = printer.Print();
  if (!printed.ok() && !absl::IsNotFound(printed)) return printed;
  return Follow(printer, coordinator, run);
}

}  // namespace

int LogsCommand(int argc, const char* const* argv) {
  Security security;
  std::string run;
  bool follow = false, metrics = false;
  Flags flags(
      {"parley logs", "RUN_FOLDER|HOST:PORT",
       "Prints the coordinator's log for a run. Each line has a time and a\n"
       "level: I (info), W (warning) or E (error).\n",
       "Examples:\n"
       "  $ parley logs runs/fashion_fedavg-1\n"
       "  $ parley logs localhost:7070 --run fashion_fedavg-2 --follow\n"
       "  $ parley logs localhost:7070 --metrics | tail -n 1\n"
       "\n"
       "Exit codes:\n"
       "  0  success\n"
       "  1  the run was not found or has not started\n",
       0, 1});
  AddRunFlag(flags, &run);
  flags.Add("follow", &follow, "",
            "Keep printing new lines until the run ends.");
  flags.Add("metrics", &metrics, "",
            "Print metrics.jsonl (one JSON object per round) instead of\n"
            "the log.");
  AddSecurityFlags(flags, &security);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  const auto target = TargetArgument(flags, security);
  if (!target.ok()) return flags.UsageError(target.status());
  const absl::Status printed = PrintLog(
      *target, run, metrics ? v1::RUN_FILE_METRICS : v1::RUN_FILE_LOG, follow);
  return printed.ok() ? kExitOk : Complain(printed);
}

}  // namespace parley

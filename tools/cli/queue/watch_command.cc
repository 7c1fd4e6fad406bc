#include <optional>
#include <string>

#include "absl/strings/str_format.h"
#include "common/base/flags.h"
#include "common/base/status_macros.h"
#include "common/report/run_status.h"
#include "tools/cli/command.h"
#include "tools/cli/local/progress.h"
#include "tools/cli/queue/admin_target.h"

namespace parley {
namespace {

absl::StatusOr<v1::RunStatus> Watch(const std::string& target,
                                    const Security& security, std::string run,
                                    bool json) {
  PARLEY_ASSIGN_OR_RETURN(const auto client, ConnectTo(target, security, &run));
  return ShowRun(*client, run, json);
}

// How the run in the folder ended, shown as its last change.
v1::RunStatus ShowEnd(const v1::RunStatus& status, bool json) {
  if (json) {
    absl::PrintF("%s\n", StatusLine(status));
  } else {
    ProgressPrinter(stdout).Update(status);
  }
  return status;
}

}  // namespace

int WatchCommand(int argc, const char* const* argv) {
  Security security;
  std::string run;
  bool json = false;
  Flags flags(
      {"parley watch", "RUN_FOLDER|HOST:PORT",
       "Shows a run's progress until it ends, or its outcome if it has\n"
       "already ended. Ctrl-C stops watching but does not stop the run.\n",
       "Examples:\n"
       "  $ parley watch runs/fashion_fedavg-1\n"
       "  $ parley watch --kit alice.kit\n"
       "  $ parley watch localhost:7070 --run fashion_fedavg-2\n"
       "\n"
       "Exit codes:\n"
       "  0  the run finished\n"
       "  1  the run failed or was not found\n"
       "  3  the run was stopped\n",
       0, 1});
  AddRunFlag(flags, &run);
  flags.Add("json", &json, "", "Print one line of JSON per status change.");
  AddSecurityFlags(flags, &security);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  const auto found = TargetArgument(flags, security);
  if (!found.ok()) return flags.UsageError(found.status());
  const std::string& target = *found;
  auto ended = FinalStatusOf(target);
  absl::StatusOr<v1::RunStatus> last;
  if (ended.ok() && !ended->has_value()) {
    last = Watch(target, security, run, json);
    // It may have ended before anybody could tell.
    if (!last.ok()) ended = FinalStatusOf(target);
  }
  if (!ended.ok()) return Complain(ended.status());
  if (ended->has_value()) last = ShowEnd(**ended, json);
  return ReportEnd(last, json);
}

}  // namespace parley

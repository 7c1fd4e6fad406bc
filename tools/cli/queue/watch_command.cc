#include <optional>
#include <string>

#include "common/base/flags.h"
#include "tools/cli/command.h"
#include "tools/cli/queue/show_run.h"
#include "tools/shared/admin_target.h"

namespace parley {

int WatchCommand(int argc, const char* const* argv) {
  Security security;
  std::string run;
  bool json = false;
  Flags flags(
      {"parley watch", "RUN_FOLDER|HOST:PORT",
       "Shows a run's progress until it ends, or its outcome if it has\n"
       "already ended. Ctrl-C stops watching but does not stop the run.\n"
       "If the coordinator is lost, it waits up to two minutes for a restart\n"
       "or a takeover.\n",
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
  const auto target = TargetArgument(flags, security);
  if (!target.ok()) return flags.UsageError(target.status());
  CoordinatorConnection coordinator(*target);
  return ShowRun(coordinator, run, json);
}

}  // namespace parley

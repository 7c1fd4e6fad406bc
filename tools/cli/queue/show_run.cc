#include "tools/cli/queue/show_run.h"

#include <cstdio>

#include "absl/strings/str_format.h"
#include "common/base/printable.h"
#include "common/report/run_status.h"
#include "tools/cli/command.h"
#include "tools/cli/coordinator/await_run.h"
#include "tools/cli/coordinator/event_printer.h"
#include "tools/cli/local/progress.h"

namespace parley {
namespace {

absl::StatusOr<v1::RunStatus> ShowProgress(CoordinatorConnection& coordinator,
                                           const std::string& run, bool json) {
  ProgressPrinter printer(stdout);
  return AwaitRun(coordinator, run, [&](const WaitEvent& event) {
    if (event.kind != WaitEvent::kStatus) {
      if (event.kind == WaitEvent::kDisconnected) printer.EndLine();
      EventPrinter().ConnectionChange(event);
    } else if (json) {
      absl::PrintF("%s\n", StatusLine(event.status));
      std::fflush(stdout);
    } else {
      printer.Update(event.status);
    }
    return true;
  });
}

}  // namespace

int ShowRun(CoordinatorConnection& coordinator, const std::string& run,
            bool json) {
  const auto last = ShowProgress(coordinator, run, json);
  if (!last.ok()) return Complain(last.status());
  if (!json) {
    for (const std::string& warning : last->warnings())
      EventPrinter().Warning(Printable(warning, 2000));
    if (!last->advice().empty())
      absl::PrintF("advice: %s\n", Printable(last->advice(), 2000));
    absl::PrintF("%s\n", FormatEnd(*last));
  }
  if (last->state() == v1::FINISHED) return kExitOk;
  return last->state() == v1::STOPPED ? kExitStopped : kExitFailed;
}

}  // namespace parley

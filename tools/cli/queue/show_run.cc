#include "tools/cli/queue/show_run.h"

#include <cstdio>

#include "absl/strings/str_format.h"
#include "common/base/printable.h"
#include "common/report/run_status.h"
#include "common/wire/warnings.h"
#include "tools/cli/command.h"
#include "tools/shared/await_run.h"
#include "tools/shared/event_printer.h"
#include "tools/shared/progress.h"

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
    for (const Warning& warning : WarningsIn(last->warnings()))
      EventPrinter().Warn(warning);
    if (!last->advice().empty())
      absl::PrintF("advice: %s\n", Printable(last->advice(), 2000));
    absl::PrintF("%s\n", FormatEnd(*last));
  }
  if (last->state() == v1::FINISHED) return kExitOk;
  return last->state() == v1::STOPPED ? kExitStopped : kExitFailed;
}

}  // namespace parley

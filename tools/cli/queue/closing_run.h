// Requests about a run that has just ended, and may still be closing its files.
#ifndef PARLEY_TOOLS_CLI_QUEUE_CLOSING_RUN_H_
#define PARLEY_TOOLS_CLI_QUEUE_CLOSING_RUN_H_

#include "absl/status/status.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"

namespace parley {

// Repeats `request` while it returns Aborted, for up to 30 seconds.
template <typename Request>
auto RetryWhileClosing(const Request& request) {
  const absl::Time deadline = absl::Now() + absl::Seconds(30);
  for (absl::Duration pause = absl::Milliseconds(50);; pause *= 2) {
    auto reply = request();
    if (!absl::IsAborted(reply.status()) || absl::Now() + pause > deadline) {
      return reply;
    }
    absl::SleepFor(pause);
  }
}

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_QUEUE_CLOSING_RUN_H_

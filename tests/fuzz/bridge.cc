// Whatever a script sends before it ends, a call returns.
#include "common/bridge/bridge.h"

#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <csignal>

#include "common/base/log.h"
#include "tests/fuzz/target.h"

namespace parley {

PARLEY_FUZZ(bridge) {
  const auto before = std::signal(SIGTERM, SIG_IGN);
  std::array<int, 2> ends = {};
  PARLEY_CHECK(socketpair(AF_UNIX, SOCK_STREAM, 0, ends.data()) == 0);
  send(ends[1], input.data(), input.size(), MSG_DONTWAIT);
  shutdown(ends[1], SHUT_WR);
  std::atomic<double> fraction = 0;
  const absl::Status status =
      (*Bridge::Create(ends[0]))->Call({}, {.fraction = &fraction}).status();
  PARLEY_CHECK(status.ok() || absl::IsAborted(status) ||
               absl::IsFailedPrecondition(status));
  PARLEY_CHECK(fraction >= 0 && fraction <= 1);
  close(ends[1]);
  std::signal(SIGTERM, before);
}

}  // namespace parley

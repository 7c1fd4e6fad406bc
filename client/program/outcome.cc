#include "client/program/outcome.h"

#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <cstring>

#include "absl/time/clock.h"
#include "common/base/log.h"

namespace parley {
namespace {

// How long training may take to notice that it is stopped.
constexpr absl::Duration kPatience = absl::Milliseconds(1000);

// A service manager sends SIGTERM once, and the other peers may be stopping
// too.
constexpr absl::Duration kLongestHandover = absl::Seconds(10);

}  // namespace

int Outcome::WaitForSignal(ServiceBeat& beat, absl::Duration limit) {
  const absl::Time deadline = absl::Now() + limit;
  while (!Get()) {
    const absl::Duration left = deadline - absl::Now();
    if (left <= absl::ZeroDuration()) return SIGTERM;
    if (const int signal = signals_->Wait(std::min(beat.every(), left));
        signal != 0) {
      return signal;
    }
    beat.Beat();
  }
  return 0;
}

Outcome::End Outcome::Wait(
    ServiceBeat& beat, absl::FunctionRef<bool(const std::string& reason)> leave,
    Ask stop) {
  const int first = WaitForSignal(beat, absl::InfiniteDuration());
  beat.TellStopping();
  if (first == 0) return End::kByItself;
  const std::string reason = StopSignals::Reason(first);
  const bool takes_a_while = leave(reason);
  const absl::Duration limit =
      first == SIGTERM ? kLongestHandover : absl::InfiniteDuration();
  const int second = takes_a_while ? WaitForSignal(beat, limit) : 0;
  if (second != 0) {
    LogInfo("exiting: ", strsignal(second));
    stop(reason);
  }
  if (!Get()) signals_->Wait(kPatience);
  if (!Get()) {
    // Data being loaded, a long step, or one more signal.
    LogInfo("exiting without waiting for work in progress");
    std::_Exit(EXIT_SUCCESS);
  }
  return second == 0 ? End::kLeft : End::kStopped;
}

}  // namespace parley

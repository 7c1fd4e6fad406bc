#include "client/program/outcome.h"

#include <cstdlib>
#include <cstring>

#include "absl/time/time.h"
#include "common/base/log.h"

namespace parley {
namespace {

// How long training may take to notice that it is stopped.
constexpr absl::Duration kPatience = absl::Milliseconds(1000);

}  // namespace

int Outcome::WaitForSignal(ServiceBeat& beat) {
  while (!Get()) {
    if (const int signal = signals_->Wait(beat.every()); signal != 0) {
      return signal;
    }
    beat.Beat();
  }
  return 0;
}

Outcome::End Outcome::Wait(
    ServiceBeat& beat, absl::FunctionRef<bool(const std::string& reason)> leave,
    Ask stop) {
  const int first = WaitForSignal(beat);
  beat.TellStopping();
  if (first == 0) return End::kByItself;
  const std::string reason = StopSignals::Reason(first);
  const bool takes_a_while = leave(reason);
  const int second = takes_a_while ? WaitForSignal(beat) : 0;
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

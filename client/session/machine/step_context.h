// What all parts of a SessionMachine share: the time, the jitter, and the
// effects of the current step.
#ifndef PARLEY_CLIENT_SESSION_MACHINE_STEP_CONTEXT_H_
#define PARLEY_CLIENT_SESSION_MACHINE_STEP_CONTEXT_H_

#include <algorithm>
#include <cmath>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_format.h"
#include "absl/time/time.h"
#include "client/session/machine/session_events.h"
#include "common/base/log_budget.h"
#include "common/base/printable.h"
#include "common/base/random.h"

namespace parley::session_internal {

// Formats a duration as "1.5 s".
inline std::string SecondsText(absl::Duration duration) {
  return absl::StrFormat("%.1f s", absl::ToDoubleSeconds(duration));
}

// Each step lies between a call of Begin and a call of Finish.
class StepContext {
 public:
  static constexpr absl::Duration kFirstBackoff = absl::Milliseconds(100);
  static constexpr absl::Duration kMaxBackoff = absl::Seconds(5);

  explicit StepContext(Rng jitter) : jitter_(jitter) {}

  void Begin(absl::Time now) { now_ = now; }
  // Returns the step's effects in the order in which they were emitted.
  std::vector<SessionEffect> Finish() { return std::exchange(effects_, {}); }

  absl::Time now() const { return now_; }
  void Emit(SessionEffect effect) { effects_.push_back(std::move(effect)); }

  // Emits a log line. Lines are escaped, cut and rate-limited, so that a
  // coordinator can neither forge lines nor fill the disk.
  void Log(LogLevel level, absl::string_view text) {
    std::string line = Printable(text, kMaxLineBytes);
    if (!log_budget_.Take(now_, &line)) return;
    Emit(session_effect::Say{level, std::move(line)});
  }

  double Uniform() { return jitter_.Uniform(); }

  // Returns a random delay that doubles with each earlier failure.
  absl::Duration Backoff(int failures, absl::Duration limit = kMaxBackoff) {
    const absl::Duration full = std::min(
        limit, kFirstBackoff * std::ldexp(1.0, std::min(failures, 20)));
    return full * (0.5 + 0.5 * jitter_.Uniform());
  }

 private:
  static constexpr size_t kMaxLineBytes = 4000;

  Rng jitter_;
  absl::Time now_ = absl::InfinitePast();
  std::vector<SessionEffect> effects_;
  LogBudget log_budget_;
};

}  // namespace parley::session_internal

#endif  // PARLEY_CLIENT_SESSION_MACHINE_STEP_CONTEXT_H_

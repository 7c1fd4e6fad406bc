// Reports a run's status as it changes, and regularly logs what it waits for.
#ifndef PARLEY_SERVER_ROUND_STATUS_REPORTER_H_
#define PARLEY_SERVER_ROUND_STATUS_REPORTER_H_

#include <cstdint>
#include <string>
#include <tuple>

#include "absl/time/time.h"
#include "server/round/round_context.h"
#include "server/round/round_flow.h"

namespace parley {

// Not thread-safe.
class StatusReporter {
 public:
  // Borrows both.
  StatusReporter(RoundContext* context, const RoundFlow* flow)
      : context_(*context), flow_(*flow) {}

  // Reports a new phase at once, and other changes at most every 100 ms.
  void ReportStatus();
  // If nothing has changed for 10 s, logs what the run waits for, and returns
  // what the clients may hear of it. Otherwise returns an empty string.
  std::string ReportWaiting();
  absl::Time NextTimer() const;

 private:
  // Whether refusals, failures or lost clients keep the run from continuing.
  bool Blocked() const;
  // What the run waits for, and which clients have refused it.
  std::string Explain() const;

  RoundContext& context_;
  const RoundFlow& flow_;

  std::tuple<v1::RunState, std::string, int64_t> position_;  // Phase, round.
  std::tuple<int32_t, int32_t, int32_t> counts_;  // Asked, done, registered.
  std::string detail_;
  int64_t progress_reports_ = 0;
  bool outdated_ = false;  // The last status no longer holds.
  bool waited_ = false;    // Nothing has changed since ReportWaiting logged.
  absl::Time reported_at_ = absl::InfinitePast();
  absl::Time changed_at_ = absl::InfinitePast();
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_STATUS_REPORTER_H_

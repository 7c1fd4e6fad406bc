// Ends the wait of a run that depends on particular clients.
#ifndef PARLEY_SERVER_ROUND_STALL_WATCH_H_
#define PARLEY_SERVER_ROUND_STALL_WATCH_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/time/time.h"
#include "server/round/round_context.h"
#include "server/round/round_flow.h"

namespace parley {

// A run is stalled if it has started, and waits for clients that refuse it or
// keep failing, or for the very sites that an exact fit or a survey began with.
// A fleet's run is also stalled if a secure sum bars some of its devices.
// Not thread-safe.
class StallWatch {
 public:
  // Borrows both.
  StallWatch(RoundContext* context, const RoundFlow* flow)
      : context_(*context), flow_(*flow) {}

  // Returns why the run fails, once one round has been stalled for
  // limits.unfit_seconds, or for minutes if training has diverged. Also
  // finishes a fleet's run whose budget is spent. Call it after every event.
  std::optional<step::End> Look();

 private:
  // Returns whether the run cannot continue unless a client arrives or
  // recovers.
  bool Waits() const;
  bool Stalled() const;
  // Returns how many known clients of a fleet, present or not, could train in
  // this round if none were barred.
  int64_t CountUsable() const;
  bool FleetIsSpent() const;
  // Returns whether the clients fail because of the model, which will not
  // change.
  bool Diverged() const;
  // Returns whether that keeps happening in a run that cannot go on without
  // any of its sites, so that there is nothing to wait for.
  bool NeededSiteDiverges() const;
  step::End EndOfDivergence() const;

  RoundContext& context_;
  const RoundFlow& flow_;
  int64_t round_ = -1;
  absl::Time since_ = absl::InfiniteFuture();
  absl::Time last_seen_ = absl::InfinitePast();
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_STALL_WATCH_H_

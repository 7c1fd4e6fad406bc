// How often a peer saves its state, unless the run sets checkpoints.every.
#ifndef PARLEY_CLIENT_GOSSIP_CHECKPOINTS_CHECKPOINT_PACE_H_
#define PARLEY_CLIENT_GOSSIP_CHECKPOINTS_CHECKPOINT_PACE_H_

#include <algorithm>
#include <cstdint>

#include "absl/time/time.h"
#include "client/gossip/gossip_events.h"

namespace parley {

// Keeps the pauses for writing to 0.5 % of the time, and the disk busy for at
// most 5 %. Syncing in the background costs about as much again as the pauses.
class CheckpointPace {
 public:
  static constexpr absl::Duration kShortest = absl::Seconds(1);

  // Until a checkpoint has been measured, it assumes 500 MB/s.
  explicit CheckpointPace(int64_t model_bytes)
      : interval_(std::max(kShortest, absl::Nanoseconds(model_bytes * 400))) {}

  void OnSaved(const gossip_event::Saved& saved) {
    interval_ = std::max({kShortest, 200 * saved.pause, 20 * saved.total});
  }
  absl::Duration interval() const { return interval_; }

 private:
  absl::Duration interval_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_GOSSIP_CHECKPOINTS_CHECKPOINT_PACE_H_

// Lets the connections that share a peer's uplink send one at a time
// (common/rpc/DIRECT.md, "Taking turns").
#ifndef PARLEY_CLIENT_RPC_PEER_TURNS_H_
#define PARLEY_CLIENT_RPC_PEER_TURNS_H_

#include <cstdint>
#include <map>

#include "absl/time/time.h"
#include "common/base/clock.h"
#include "common/base/mutex.h"

namespace parley {

// Grants turns in the order of their requests. Turns and waits have time
// limits, so slow or stalled connections end up sending concurrently.
// Thread-safe; must outlive the clock's timers.
class PeerTurns {
 public:
  // A turn ends by itself when either has passed.
  struct Limits {
    absl::Duration wait;  // since the request
    absl::Duration turn;  // since the start
  };

  explicit PeerTurns(Clock* clock) : clock_(clock) {}
  static PeerTurns& OfProcess();

  // Calls `start` exactly once, on any thread and possibly before returning.
  // Returns the turn's id, which is never 0.
  uint64_t Request(Limits limits, Closure start);
  // Ends a turn, starting it first if it still waits. Ignores unknown ids.
  void End(uint64_t id);

 private:
  struct Turn {
    absl::Duration limit;
    Closure start;  // null once it has started
  };

  void StartFirst();
  void EndAfter(absl::Duration delay, uint64_t id);

  Clock* const clock_;
  Mutex mu_;
  uint64_t last_id_ GUARDED_BY(mu_) = 0;
  std::map<uint64_t, Turn> turns_ GUARDED_BY(mu_);
};

}  // namespace parley

#endif  // PARLEY_CLIENT_RPC_PEER_TURNS_H_

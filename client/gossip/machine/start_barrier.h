// Decides how long a peer waits for the others at the start of a run.
#ifndef PARLEY_CLIENT_GOSSIP_MACHINE_START_BARRIER_H_
#define PARLEY_CLIENT_GOSSIP_MACHINE_START_BARRIER_H_

#include <algorithm>

#include "absl/time/time.h"
#include "client/gossip/machine/context.h"
#include "client/gossip/machine/neighbour_links.h"

namespace parley::gossip_parts {

// There are two waits. From Start() until Pass(), the peer waits for its own
// neighbours. If it has met them all, they may still be waiting for theirs, so
// the first round then has a grace period in which it does not time out.
class StartBarrier {
 public:
  StartBarrier(const Context* context, const NeighbourLinks* links)
      : context_(*context), links_(*links) {}

  void Start() { started_at_ = context_.now; }
  // Call it for each required neighbour's handshake during the first wait.
  void OnHello(const v1::PeerHello& hello);
  // Returns whether the run is continuing after an earlier process of this
  // peer.
  bool restarted() const { return restarted_; }
  // Returns when the first wait ends, or InfinitePast if nobody is missing.
  absl::Time Deadline() const;
  // Ends the first wait and returns true if its deadline has come.
  bool Pass();

  // Ends the grace period if it is due. Call it after every event.
  void Update();
  bool InGracePeriod() const {
    return context_.round() == context_.common_first_round() &&
           others_began_ == absl::InfiniteFuture() &&
           grace_until_ != absl::InfinitePast();
  }
  // Returns when the grace period ends. A neighbour that is gone ends it early.
  absl::Time GraceEnd() const;
  // Returns `deadline`, postponed if the grace period is running, or if the
  // neighbour may still be training.
  absl::Time Extend(absl::Time deadline) const {
    if (!context_.rounds.IsFinal() && !context_.epoch.next())
      deadline += context_.options.training_wait;
    return InGracePeriod() ? std::max(deadline, grace_until_) : deadline;
  }

 private:
  bool IsLate() const { return context_.options.joins || restarted_; }

  const Context& context_;
  const NeighbourLinks& links_;
  absl::Time started_at_;
  absl::Time others_began_ = absl::InfiniteFuture();
  absl::Time grace_until_ = absl::InfinitePast();
  bool restarted_ = false;
};

}  // namespace parley::gossip_parts

#endif  // PARLEY_CLIENT_GOSSIP_MACHINE_START_BARRIER_H_

// Makes all peers save after the same rounds, and finds out when they have.
#ifndef PARLEY_CLIENT_GOSSIP_MACHINE_CHECKPOINT_BALLOT_H_
#define PARLEY_CLIENT_GOSSIP_MACHINE_CHECKPOINT_BALLOT_H_

#include <cstdint>

#include "absl/time/time.h"
#include "client/gossip/checkpoints/checkpoint_pace.h"
#include "client/gossip/machine/context.h"
#include "client/gossip/machine/neighbour_links.h"

namespace parley::gossip_parts {

// The peers' states after one round are a consistent cut of a synchronous run.
// Each ballot (v1::PeerBallot) names such a round. A peer votes once its
// checkpoint is on the disk, and proposes the next round. Only when all have
// voted does any peer delete an earlier checkpoint, so some cut is always
// whole. Rounds never wait for a ballot.
//
// A peer without a place for checkpoints votes too. A ballot closes without
// the peers that have not voted within the absence timeout.
class CheckpointBallot {
 public:
  CheckpointBallot(const Context* context, NeighbourLinks* links);

  // Call it when the current round is over. If it is not `savable`, the peer's
  // state may not fit the others'.
  void OnRoundEnded(bool savable);
  void OnSaved(const gossip_event::Saved& saved);
  void OnBallot(const v1::PeerBallot& received);
  void OnLinkUp(int peer);
  // Keeps the present cut for the absence timeout, so that the coordinator can
  // take the run back to it.
  void HoldCut();
  // Calls HoldCut if `peers_left`, because they may return.
  void OnNewEpoch(bool peers_left);

  // Votes, closes and broadcasts as far as that is due. A ballot needs at
  // least `minimum` votes. Call it after every event.
  void Advance(int minimum);
  absl::Time WakeAt() const;

  // Returns the round of the next checkpoint, or 0 if none is agreed.
  int64_t round() const { return ballot_.round(); }

 private:
  void Open(v1::PeerBallot ballot);
  void MaybeVote();
  int64_t Propose();
  v1::PeerMessage Message() const;

  const Context& context_;
  NeighbourLinks& links_;
  CheckpointPace pace_{context_.options.model_bytes};
  bool active_;  // This peer or another one wants checkpoints.

  v1::PeerBallot ballot_;
  bool changed_ = false;  // since the last broadcast
  absl::Time voted_at_ = absl::InfiniteFuture();
  absl::Time held_until_ = absl::InfinitePast();
  bool may_hold_ = true;  // Constant churn must not prevent all checkpoints.
  bool may_extend_hold_ = true;
  int64_t slack_ = 0;  // Rounds added to a proposal; it grows with misses.

  int64_t ended_ = 0;   // The latest round that this process has ended.
  int64_t saving_ = 0;  // The latest for which it has emitted Save.
  int64_t saved_ = 0;   // The latest that needs nothing more.
  absl::Time failing_since_ = absl::InfiniteFuture();  // No save has succeeded.
  // The rounds since the previous proposal, to estimate their duration.
  absl::Time measured_since_ = absl::InfiniteFuture();
  int64_t measured_rounds_ = 0;
};

}  // namespace parley::gossip_parts

#endif  // PARLEY_CLIENT_GOSSIP_MACHINE_CHECKPOINT_BALLOT_H_

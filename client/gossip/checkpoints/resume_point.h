// How peers without a coordinator agree on the checkpoint to resume from.
#ifndef PARLEY_CLIENT_GOSSIP_CHECKPOINTS_RESUME_POINT_H_
#define PARLEY_CLIENT_GOSSIP_CHECKPOINTS_RESUME_POINT_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "parley/v1/peer.pb.h"

namespace parley {

// A peer that restarts begins a new epoch after its newest checkpoint. Each
// handshake states the epoch and that round. A higher epoch prevails, and
// within one epoch a lower round, so the newest round that all peers have
// spreads through the graph. A peer whose checkpoints are older than all of a
// neighbour's follows that neighbour and copies a model instead.
struct ResumePoint {
  int64_t epoch = 0;
  int64_t round = 0;
  // If it is set, the peer joins with a neighbour's model, and the others have
  // no checkpoint before this round.
  std::optional<int64_t> joins_after = {};

  bool operator==(const ResumePoint&) const = default;
};

// Returns where a peer has to start again after it has met the one that sent
// `hello`, or nothing if it goes on. The peer is at `own` and has checkpoints
// of `rounds`, in ascending order.
std::optional<ResumePoint> Reconcile(const ResumePoint& own,
                                     const std::vector<int64_t>& rounds,
                                     const v1::PeerHello& hello);

}  // namespace parley

#endif  // PARLEY_CLIENT_GOSSIP_CHECKPOINTS_RESUME_POINT_H_

// The ring plan of an exact average (Patarasuk and Yuan 2009).
#ifndef PARLEY_CLIENT_GOSSIP_MACHINE_RING_ALL_REDUCE_H_
#define PARLEY_CLIENT_GOSSIP_MACHINE_RING_ALL_REDUCE_H_

#include "absl/strings/string_view.h"
#include "client/gossip/machine/context.h"
#include "client/gossip/machine/neighbour_links.h"
#include "client/gossip/machine/staging_buffer.h"

namespace parley::gossip_parts {

// Moves the segments of one average: in each of 2(m − 1) steps, each of the m
// peers sends a segment to its successor. Then peer 0 sends a token round the
// ring, which each peer passes on once it holds the sum. Failure, doubt and the
// outcome are left to AverageRound, which creates one object per average.
class RingAllReduce {
 public:
  RingAllReduce(const Context* context, NeighbourLinks* links,
                StagingBuffer* staging, v1::PeerUse use = v1::AVERAGE)
      : context_(*context), links_(*links), staging_(*staging), use_(use) {}

  // Requests and sends all segments that can move now. Returns whether this
  // peer holds the sum and the token, and has a link over which to pass it on.
  bool Advance();
  // Adds the staged segment to the sum.
  void OnPayload(int peer);
  void OnToken() { has_token_ = true; }
  // Closes the links over which a segment may still be moving.
  void Abandon(absl::string_view why);

  bool has_moved() const { return in_step_ > 0 || out_step_ > 0; }
  // Returns whether the predecessor has been asked for its last segment.
  bool requested_all() const {
    return in_step_ + (in_ == Incoming::kWaiting ? 0 : 1) == steps_;
  }
  bool sent_all() const { return out_step_ == steps_; }
  bool finished() const { return in_step_ == steps_ && out_step_ == steps_; }

 private:
  enum class Incoming { kWaiting, kMoving, kFolding };

  const Context& context_;
  NeighbourLinks& links_;
  StagingBuffer& staging_;
  const v1::PeerUse use_;
  const int steps_ = 2 * (context_.epoch.peers() - 1);
  int in_step_ = 0;   // the next to be received
  int out_step_ = 0;  // the next to be sent
  Incoming in_ = Incoming::kWaiting;
  bool has_token_ = context_.epoch.self() == 0;
};

}  // namespace parley::gossip_parts

#endif  // PARLEY_CLIENT_GOSSIP_MACHINE_RING_ALL_REDUCE_H_

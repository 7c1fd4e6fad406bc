// Tells all peers from a list who has missed rounds, as a coordinator would.
#ifndef PARLEY_CLIENT_GOSSIP_MACHINE_ATTENDANCE_H_
#define PARLEY_CLIENT_GOSSIP_MACHINE_ATTENDANCE_H_

#include <cstdint>

#include "client/gossip/machine/context.h"
#include "client/gossip/machine/neighbour_links.h"

namespace parley::gossip_parts {

// Each peer counts its own missed rounds, and all pass the counts on. A peer
// sends its count before its part of the final average, over the same links, so
// whoever has that average has all counts too. It does nothing without
// GossipMachineOptions::trained_rounds.
class Attendance {
 public:
  Attendance(const Context* context, NeighbourLinks* links)
      : context_(*context), links_(*links) {}

  void OnRoundBegun();
  // The peer has made a step of a PairwiseMachine, which counts as a round.
  void OnStep() { ++begun_rounds_; }
  void OnLinkUp(int peer);
  void Merge(const v1::PeerAbsences& received);

  // It lists only peers that have missed some.
  const v1::PeerAbsences& absences() const { return message_.absences(); }

 private:
  const Context& context_;
  NeighbourLinks& links_;
  int64_t begun_rounds_ = 0;  // By this process.
  v1::PeerMessage message_;
};

}  // namespace parley::gossip_parts

#endif  // PARLEY_CLIENT_GOSSIP_MACHINE_ATTENDANCE_H_

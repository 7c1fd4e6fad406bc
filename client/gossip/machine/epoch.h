// The peer list that is in force, and the one that is announced to follow it.
#ifndef PARLEY_CLIENT_GOSSIP_MACHINE_EPOCH_H_
#define PARLEY_CLIENT_GOSSIP_MACHINE_EPOCH_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/gossip/edge_plan.h"
#include "client/gossip/gossip_events.h"
#include "client/gossip/gossip_parts.h"
#include "client/gossip/machine/round_counter.h"

namespace parley::gossip_parts {

// Peers are identified by their index in the list, which Advance() changes.
// The names and the plan are shared by all peers of a process.
class Epoch {
 public:
  // CHECKs that `options` and `plan` describe the same peers.
  Epoch(const GossipMachineOptions& options, std::shared_ptr<EdgePlan> plan);

  int64_t number() const { return hello_.epoch(); }
  // Returns the part of this peer's handshake that is the same on every link.
  const v1::PeerHello& hello() const { return hello_; }
  const std::vector<std::string>& names() const { return names_.list(); }
  EdgePlan& plan() const { return *plan_; }
  int self() const { return hello_.index(); }
  int peers() const { return peers_; }

  // Exact averages use the ring of all peers in the order of their indices.
  int successor() const { return (self() + 1) % peers_; }
  int predecessor() const { return (self() + peers_ - 1) % peers_; }
  bool IsAdjacent(int peer) const {
    return peer == successor() || peer == predecessor();
  }

  // Returns whether `membership` is later than all that this peer knows.
  bool IsNew(const GossipMembership& membership) const {
    return membership.epoch > (next_ ? next_->epoch : number());
  }
  // Makes `membership` the next epoch. Requires IsNew(membership).
  void Announce(GossipMembership membership) { next_ = std::move(membership); }
  const std::optional<GossipMembership>& next() const { return next_; }
  // Returns whether the current round belongs to the next epoch.
  bool NextIsDue(const RoundCounter& rounds) const {
    return next_ &&
           (rounds.IsFinal() || rounds.current() >= next_->first_round);
  }
  // Returns whether there is a next epoch, and `peer` is not in it.
  bool NextOmits(int peer) const;

  // Puts the next epoch in force from `round` on, and returns the effect that
  // describes the change. Requires a next epoch that includes this peer.
  gossip_effect::ChangeEpoch Advance(int64_t round);

 private:
  v1::PeerHello hello_;
  SharedStrings names_;
  std::shared_ptr<EdgePlan> plan_;
  int peers_;
  std::optional<GossipMembership> next_;
};

}  // namespace parley::gossip_parts

#endif  // PARLEY_CLIENT_GOSSIP_MACHINE_EPOCH_H_

// The outcomes of a peer's edges, across rounds, links and epochs.
#ifndef PARLEY_CLIENT_GOSSIP_MACHINE_EDGE_LEDGER_H_
#define PARLEY_CLIENT_GOSSIP_MACHINE_EDGE_LEDGER_H_

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "client/gossip/machine/context.h"
#include "client/gossip/machine/neighbour_links.h"

namespace parley::gossip_parts {

// An edge counts at both ends or at neither (peer.proto). One end decides and
// informs the other. If the link breaks first, the other end is in doubt: it
// keeps what the edge would have changed, and settles that when the two meet
// again. So the sum over all peers is conserved, whatever breaks.
//
// There is at most one open doubt per neighbour. A resolved one frees the edge
// at once, but changes the model only in ApplySettlements(), between rounds.
class EdgeLedger {
 public:
  EdgeLedger(const Context* context, NeighbourLinks* links)
      : context_(*context), links_(*links) {}

  // The lower index decides an exchange; the receiver decides a flow.
  bool DecidesExchange(int peer) const { return context_.epoch.self() < peer; }
  // Returns the last round that this peer committed with `peer`, or 0.
  int64_t committed(int peer) const;
  // Returns the round of the open doubt about `peer`, if there is one.
  std::optional<int64_t> doubt(int peer) const;
  bool HasDoubts() const;
  // Returns whether either end may still need an outcome from the other.
  bool HasHistory(int peer) const;

  // Records this peer's decision on the current round's edge.
  void Decide(int peer, bool committed);
  // Opens a doubt about the current round's edge, which has that `weight`.
  void EnterDoubt(int peer, double weight);

  // Sends this peer's decisions over a new link. If the neighbour has
  // `restarted`, a doubt about it is written off with a warning.
  void OnLinkUp(int peer, bool restarted);
  // Resolves a doubt. Closes the link if the neighbour has not decided yet.
  void OnSettle(int peer, const v1::PeerSettle& settle);
  // Returns whether `decision` resolved a doubt.
  bool OnDecision(int peer, const v1::PeerDecision& decision);
  // Resolves a doubt about a peer whose state is lost: a flow counts as
  // delivered, and an exchange as cancelled. Returns whether there was one.
  bool WriteOff(int peer);

  // Emits Settle for each resolved doubt, or else `discard`s them all.
  void ApplySettlements(bool discard);
  // Moves the records to the new indices, and drops those that map to -1.
  void Renumber(const std::vector<int>& index);

 private:
  struct Record {
    int64_t committed = 0;
    int64_t decided = 0;  // the last round that this peer decided either way
    std::optional<Doubt> doubt;
    std::vector<Doubt> resolved;
  };

  void Resolve(int peer, bool committed);

  const Context& context_;
  NeighbourLinks& links_;
  std::map<int, Record> records_;  // by peer
};

}  // namespace parley::gossip_parts

#endif  // PARLEY_CLIENT_GOSSIP_MACHINE_EDGE_LEDGER_H_

// The all-to-all plan of an exact average: a reduce-scatter and an all-gather
// between all pairs of peers (common/wire/FORMAT.md, "Exact averages").
#ifndef PARLEY_CLIENT_GOSSIP_MACHINE_ALL_TO_ALL_H_
#define PARLEY_CLIENT_GOSSIP_MACHINE_ALL_TO_ALL_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "client/gossip/gossip_events.h"
#include "client/gossip/gossip_parts.h"
#include "parley/v1/peer.pb.h"

namespace parley {

// Why a peer cannot propose the all-to-all plan.
struct AllToAllObstacle {
  std::string reason;  // empty if there is no obstacle
  // Until then the missing links may still come up, and are worth waiting for.
  absl::Time wait_until = absl::InfinitePast();
};

// Applies the rule that selects the plan. `own` is this peer's hello, and
// `patience` is how long a link may take to come up.
AllToAllObstacle FindAllToAllObstacle(
    const v1::PeerHello& own, const std::vector<std::string>& names,
    const std::map<int, gossip_parts::Neighbour>& neighbours,
    absl::Duration patience);

// Returns into how many pieces each segment is cut. With two, the first piece's
// sum can leave while the second is in flight, which hides one delay. That is
// only worth the further messages if segments are large.
inline int AllToAllPieces(int64_t model_bytes, int peers) {
  return model_bytes / peers >= (int64_t{256} << 10) ? 2 : 1;
}

// Moves the segments of one average and collects the votes on it. Failure,
// doubt and the outcome are left to AverageRound, as they are for the
// ring. AverageRound creates one object per average and destroys it when the
// average ends or falls back to the ring. Pure and single-threaded.
//
// No payload moves until every peer has proposed the plan. Therefore, if one
// peer declines, all can still switch to the ring.
class AllToAll {
 public:
  // `step` names the average, with the use ALL_TO_ALL. The pointers are
  // borrowed from the machine; `neighbours` has an entry for every other peer.
  AllToAll(v1::PeerStep step, int self, int peers, int pieces,
           const std::map<int, gossip_parts::Neighbour>* neighbours,
           std::vector<GossipEffect>* effects);

  // Does all that is possible now, except voting. Call it only while the
  // staging buffer is free. Returns true if it has asked for SumSegment, which
  // occupies that buffer until Staged.
  bool Advance(bool prepared);

  // Returns false if `begin` does not announce the next payload of `peer`.
  bool OnBegin(int peer, const v1::PeerBegin& begin);
  // Returns false if no payload of `peer` had begun.
  bool OnPayload(int peer);
  void OnVote(int peer) { partners_[peer].voted = true; }
  // Returns whether the average can continue without that link. If nothing has
  // moved yet, the plan is proposed again over the next link.
  bool OnLinkLost(int peer);

  // Tells all peers that this one holds the whole sum.
  void Vote();
  // Stops expecting payloads. Returns the peers that may still send one; their
  // links must be closed, or it could be mistaken for a later payload.
  std::vector<int> Abandon();
  // Stops expecting payloads after a peer has declined. Requires !has_moved().
  void Withdraw();

  bool has_moved() const;
  bool holds_sum() const;
  // Whether a payload or the vote of `peer` is still missing.
  bool Awaits(int peer) const;
  bool unanimous() const;

 private:
  struct Partner {
    bool proposed = false;  // by this peer, over the current link
    int begun = 0;          // payloads from the partner
    int arrived = 0;
    bool voted = false;
  };

  // A link carries the parts of all pieces, and then their sums.
  int steps() const { return 2 * pieces_; }
  void Propose(int peer);
  void SendToAll(int step);
  void Disarm(int peer);
  // Returns whether at least `payloads` have arrived from every other peer.
  bool AllArrived(int payloads) const;

  const v1::PeerStep step_;
  const int pieces_;
  const std::map<int, gossip_parts::Neighbour>* const neighbours_;
  std::vector<GossipEffect>* const effects_;
  std::vector<int> others_;        // in ring order, from the next peer on
  std::vector<Partner> partners_;  // by index
  std::vector<double> omegas_;     // by index
  bool agreed_ = false;  // all have proposed the plan, and the parts were sent
  int summed_ = 0;       // pieces for which SumSegment was requested
  int shared_ = 0;       // pieces whose sums were sent
};

}  // namespace parley

#endif  // PARLEY_CLIENT_GOSSIP_MACHINE_ALL_TO_ALL_H_

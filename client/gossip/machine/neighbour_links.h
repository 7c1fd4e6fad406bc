// A peer's neighbours: which they are, whether their links are up, and what
// each has last reported about itself.
#ifndef PARLEY_CLIENT_GOSSIP_MACHINE_NEIGHBOUR_LINKS_H_
#define PARLEY_CLIENT_GOSSIP_MACHINE_NEIGHBOUR_LINKS_H_

#include <cstdint>
#include <functional>
#include <map>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/string_view.h"
#include "client/gossip/gossip_parts.h"
#include "client/gossip/machine/context.h"
#include "client/gossip/peer_dialer.h"
#include "common/base/random.h"

namespace parley::gossip_parts {

// Owns the table of neighbours and the dialer. Neighbours are removed only by
// Renumber(), so references to them stay valid until the epoch changes.
class NeighbourLinks {
 public:
  using Dialer = PeerDialer<Neighbour>;

  struct Callbacks {
    // Returns the round that this peer states in a handshake.
    std::function<int64_t()> hello_round;
    // Reports a lost link. It runs within the call that closed the link, so a
    // caller of Close() must leave its own state consistent first.
    std::function<void(int peer, uint64_t link, bool was_up)> on_lost;
  };

  NeighbourLinks(const Context* context, Callbacks callbacks, Rng jitter);

  Dialer& dialer() { return dialer_; }
  const Dialer& dialer() const { return dialer_; }
  const std::map<int, Neighbour>& all() const { return neighbours_; }
  // Makes `peer` a neighbour, to be dialled, if it is not one yet.
  const Neighbour& Get(int peer) { return neighbours_[peer]; }

  // Adds the neighbours that the current round and the exact averages need.
  // Earlier ones are kept, since a random schedule keeps drawing new ones.
  void AddPlanned();
  // Rebuilds the table for a new epoch, with every link down. `index` maps old
  // indices to new ones, or to -1. Keeps the new graph's neighbours and those
  // for whose new index `required` returns true.
  void Renumber(const std::vector<int>& index,
                absl::FunctionRef<bool(int)> required);

  // Brings up a link whose handshake the dialer has found to fit. Returns
  // whether the neighbour has restarted since its last link.
  bool Establish(uint64_t link, const v1::PeerHello& hello);
  // Records what `message` says about its sender. Closes the link and returns
  // false if it is a goodbye, or shows that the two peers are out of step.
  bool OnMessage(int peer, const v1::PeerMessage& message);
  // Returns the neighbour if its link has moved data since the last call, and
  // otherwise -1.
  int OnChunkCount(uint64_t link, uint64_t chunks);
  void OnClosed(uint64_t link, absl::string_view why);
  // Hangs up if there is a link. The neighbour is dialled again later.
  void Close(int peer, absl::string_view why);

  // These do nothing unless the link is up.
  void Send(int peer, v1::PeerMessage message);
  void SendDecision(int peer, const v1::PeerStep& step, bool committed,
                    absl::string_view reason = "");
  // Marks the neighbour's request for a payload (PeerReady) as answered.
  void ClearRequest(int peer) { neighbours_[peer].ready.reset(); }

  // Returns whether `peer` has no link and will not return in this epoch: it is
  // in a later one, is not in the next one, or may have begun the next one.
  bool HasLeftEpoch(int peer) const;
  // Returns the latest round of any required neighbour that is up, or 0. For
  // one that requests no payload, `lead` is added to the round it last stated.
  int64_t LatestRound(int lead) const;
  // Returns the number of peers, with this one, that its links do not show to
  // be gone.
  int MostReachable() const;
  // Returns whether a required neighbour has ever been past the first round.
  bool saw_second_round() const { return saw_second_round_; }

 private:
  v1::PeerMessage HelloTo(const Neighbour& n) const;
  void RecordRound(Neighbour& n, int64_t round);
  bool OnReady(int peer, const v1::PeerStep& step);
  void OnLost(int peer, absl::string_view why);

  const Context& context_;
  const Callbacks callbacks_;
  std::map<int, Neighbour> neighbours_;
  Dialer dialer_;
  bool planned_ = false;  // whether AddPlanned() has run in this epoch
  bool saw_second_round_ = false;
};

}  // namespace parley::gossip_parts

#endif  // PARLEY_CLIENT_GOSSIP_MACHINE_NEIGHBOUR_LINKS_H_

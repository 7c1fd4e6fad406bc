// The neighbours of a peer that exchanges in pairs, and its links to them.
#ifndef PARLEY_CLIENT_GOSSIP_PAIRWISE_PAIRWISE_LINKS_H_
#define PARLEY_CLIENT_GOSSIP_PAIRWISE_PAIRWISE_LINKS_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "client/gossip/gossip_parts.h"
#include "common/base/random.h"

namespace parley::pairwise_parts {

// A view of the machine's members, which every part may read.
struct Context {
  const GossipMachineOptions& options;
  const absl::Time& now;
  const int64_t& step;                 // The peer's own local step.
  std::vector<GossipEffect>& effects;  // Of the machine's current Step.

  template <typename Effect>
  void Emit(Effect effect) const {
    effects.emplace_back(std::move(effect));
  }
  void Warn(std::string text) const {
    Emit(gossip_effect::Say{LogLevel::kWarning, std::move(text)});
  }
  int self() const { return options.hello.index(); }
  int peers() const { return static_cast<int>(options.names.size()); }
};

struct Neighbour : PeerContact {
  uint64_t incarnation = 0;
  uint64_t chunks = 0;  // Moved by its link, as of the last poll.
  // These number the edge's exchanges, at both ends.
  int64_t committed = 0;
  int64_t decided = 0;
  int64_t offered = 0;  // By a lower index, and not yet taken; or 0.
  std::optional<gossip_parts::Doubt> doubt;
  int64_t step = 0;    // The latest that it has announced.
  bool drawn = false;  // It is a neighbour in the graph, and not only the ring.
  bool done = false;   // It has made all its steps.
  absl::Time heard = absl::InfinitePast();  // Its latest message.
};

// Owns the table of neighbours, which never changes its keys, and the dialer.
class PairwiseLinks {
 public:
  using Dialer = PeerDialer<Neighbour>;

  // `on_lost` runs within the call that has closed a link.
  PairwiseLinks(const Context* context, EdgePlan& plan, Rng jitter,
                std::function<void(int peer)> on_lost);

  Dialer& dialer() { return dialer_; }
  const Dialer& dialer() const { return dialer_; }
  std::map<int, Neighbour>& all() { return neighbours_; }
  const std::map<int, Neighbour>& all() const { return neighbours_; }
  Neighbour& Get(int peer) { return neighbours_.at(peer); }

  // Hangs up if there is a link. The neighbour is dialled again later.
  void Close(int peer, absl::string_view why);
  void OnClosed(uint64_t link, absl::string_view why);
  // Returns whether the neighbour has left, or has had no link for this many
  // edge timeouts.
  bool IsGone(const Neighbour& n, int timeouts) const;

  // These do nothing unless the link is up.
  void Send(int peer, v1::PeerMessage message);
  void SendPairing(int peer, v1::PeerPairing::Kind kind);

 private:
  v1::PeerMessage Hello() const;
  void OnLost(int peer, absl::string_view why);

  const Context& context_;
  const std::function<void(int peer)> on_lost_;
  std::map<int, Neighbour> neighbours_;
  Dialer dialer_;
};

}  // namespace parley::pairwise_parts

#endif  // PARLEY_CLIENT_GOSSIP_PAIRWISE_PAIRWISE_LINKS_H_

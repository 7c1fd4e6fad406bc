#include "client/gossip/pairwise/pairwise_links.h"

#include <algorithm>

namespace parley::pairwise_parts {
namespace {

// Dialled links have odd numbers. These differ from those of the machine that
// follows for the final average.
constexpr uint64_t kLinksAfter = (uint64_t{1} << 62) + 1;

}  // namespace

PairwiseLinks::PairwiseLinks(const Context* context, EdgePlan& plan, Rng jitter,
                             std::function<void(int peer)> on_lost)
    : context_(*context),
      on_lost_(std::move(on_lost)),
      dialer_({.hello = &context_.options.hello,
               .names = &context_.options.names.list(),
               .neighbours = &neighbours_,
               .effects = &context_.effects,
               .hello_to = [this](const auto&) { return Hello(); },
               .lose = [this](int peer, auto why) { Close(peer, why); },
               .links_after = kLinksAfter,
               .edge_timeout = context_.options.edge_timeout},
              jitter) {
  const int self = context_.self(), peers = context_.peers();
  for (const int peer : plan.NeighboursOf(1, self))
    neighbours_[peer].drawn = true;
  // The ring connects all peers, whatever the graph is.
  if (context_.options.final_average && peers > 1) {
    neighbours_.try_emplace((self + 1) % peers);
    neighbours_.try_emplace((self + peers - 1) % peers);
  }
}

// Only the machine of the final average states a round after the last step.
v1::PeerMessage PairwiseLinks::Hello() const {
  v1::PeerMessage message;
  *message.mutable_hello() = context_.options.hello;
  message.mutable_hello()->set_round(
      std::min(context_.step, context_.options.rounds));
  return message;
}

void PairwiseLinks::Close(int peer, absl::string_view why) {
  if (dialer_.HangUp(peer)) OnLost(peer, why);
}

void PairwiseLinks::OnClosed(uint64_t link, absl::string_view why) {
  if (const int peer = dialer_.Closed(link); peer >= 0) OnLost(peer, why);
}

void PairwiseLinks::OnLost(int peer, absl::string_view why) {
  // A neighbour that is done hangs up when it begins the final average.
  dialer_.Lost(peer, Get(peer).done ? "" : why, context_.now);
  on_lost_(peer);
}

bool PairwiseLinks::IsGone(const Neighbour& n, int timeouts) const {
  if (n.left || n.refused) return true;
  return !n.up &&
         context_.now >= n.since + timeouts * context_.options.edge_timeout;
}

void PairwiseLinks::Send(int peer, v1::PeerMessage message) {
  const Neighbour& n = Get(peer);
  if (n.up) context_.Emit(gossip_effect::Send{n.link, std::move(message)});
}

void PairwiseLinks::SendPairing(int peer, v1::PeerPairing::Kind kind) {
  v1::PeerMessage message;
  message.mutable_pairing()->set_kind(kind);
  Send(peer, std::move(message));
}

}  // namespace parley::pairwise_parts

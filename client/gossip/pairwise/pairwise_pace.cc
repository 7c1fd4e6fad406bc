#include "client/gossip/pairwise/pairwise_pace.h"

namespace parley::pairwise_parts {

PairwisePace::PairwisePace(const Context* context, PairwiseLinks* links)
    : context_(*context),
      links_(*links),
      is_enabled_(context_.options.weights !=
                  GossipMachineOptions::RowWeights::kNone) {}

void PairwisePace::Announce() {
  if (!is_enabled_) return;
  if (context_.step == announced_ && context_.now < repeat_at_) return;
  announced_ = context_.step;
  repeat_at_ = context_.now + context_.options.edge_timeout / 3;
  v1::PeerMessage message;
  message.mutable_pairing()->set_kind(v1::PeerPairing::STEP);
  message.mutable_pairing()->set_step(announced_);
  for (const auto& [peer, neighbour] : links_.all()) links_.Send(peer, message);
}

bool PairwisePace::IsAhead() const {
  if (!is_enabled_) return false;
  for (const auto& [peer, neighbour] : links_.all()) {
    if (!neighbour.up || neighbour.done) continue;
    // A silent neighbour is left to the rules for lost peers.
    if (context_.now >= neighbour.heard + context_.options.edge_timeout)
      continue;
    if (context_.step - kMaxLead > neighbour.step) return true;
  }
  return false;
}

}  // namespace parley::pairwise_parts

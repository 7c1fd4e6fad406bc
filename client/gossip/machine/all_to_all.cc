#include "client/gossip/machine/all_to_all.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/topology/cost_model.h"

namespace parley {

AllToAllObstacle FindAllToAllObstacle(
    const v1::PeerHello& own, const std::vector<std::string>& names,
    const std::map<int, gossip_parts::Neighbour>& neighbours,
    absl::Duration patience) {
  const int peers = static_cast<int>(names.size());
  if (peers > kMaxAllToAllPeers) {
    return {
        absl::StrCat("the run has more than ", kMaxAllToAllPeers, " peers")};
  }
  const auto ring_only = [](const std::string& name) -> AllToAllObstacle {
    return {absl::StrCat(name, " supports only the ring")};
  };
  const auto no_link = [&](int peer) {
    return absl::StrCat(own.name(), " has no link to ", names[peer]);
  };
  if (!own.all_to_all()) return ring_only(own.name());
  AllToAllObstacle obstacle;
  for (int peer = 0; peer < peers; ++peer) {
    if (peer == own.index()) continue;
    const auto it = neighbours.find(peer);
    if (it == neighbours.end()) return {no_link(peer)};
    const gossip_parts::Neighbour& n = it->second;
    if (n.left) return {absl::StrCat(names[peer], " has left the run")};
    if (n.up && !n.all_to_all) return ring_only(names[peer]);
    if (n.up) continue;
    const absl::Time until = n.since + patience;
    if (obstacle.reason.empty() || until < obstacle.wait_until) {
      obstacle = {no_link(peer), until};
    }
  }
  return obstacle;
}

AllToAll::AllToAll(v1::PeerStep step, int self, int peers, int pieces,
                   const std::map<int, gossip_parts::Neighbour>* neighbours,
                   std::vector<GossipEffect>* effects)
    : step_(std::move(step)),
      pieces_(pieces),
      neighbours_(neighbours),
      effects_(effects),
      partners_(peers),
      omegas_(peers) {
  for (int i = 1; i < peers; ++i) others_.push_back((self + i) % peers);
}

bool AllToAll::Advance(bool prepared) {
  if (!agreed_) {
    bool agreed = true;
    for (const int peer : others_) {
      const gossip_parts::Neighbour& n = neighbours_->at(peer);
      if (n.up && !partners_[peer].proposed) Propose(peer);
      agreed &= n.IsReadyFor(step_);
    }
    if (!agreed || !prepared) return false;
    agreed_ = true;
    for (int piece = 0; piece < pieces_; ++piece) SendToAll(piece);
  }
  if (shared_ < summed_) SendToAll(pieces_ + shared_++);
  if (summed_ == pieces_ || !AllArrived(summed_ + 1)) return false;
  effects_->emplace_back(gossip_effect::SumSegment{summed_++, omegas_});
  return true;
}

void AllToAll::Propose(int peer) {
  partners_[peer].proposed = true;
  const uint64_t link = neighbours_->at(peer).link;
  effects_->emplace_back(gossip_effect::Arm{link, peer, step_});
  effects_->emplace_back(gossip_effect::Send{link, ReadyMessage(step_)});
}

void AllToAll::SendToAll(int step) {
  v1::PeerStep sent = step_;
  sent.set_step(step);
  for (const int peer : others_) {
    effects_->emplace_back(
        gossip_effect::SendPayload{neighbours_->at(peer).link, peer, sent});
  }
}

bool AllToAll::OnBegin(int peer, const v1::PeerBegin& begin) {
  Partner& partner = partners_[peer];
  v1::PeerStep expected = step_;
  expected.set_step(partner.arrived);
  // A peer can only have its sum after this one has sent its part.
  const int possible = agreed_ ? steps() : pieces_;
  if (!partner.proposed || partner.begun != partner.arrived ||
      partner.begun == possible || !SameStep(begin.step(), expected)) {
    return false;
  }
  if (partner.begun++ == 0) omegas_[peer] = begin.weight();
  return true;
}

bool AllToAll::OnPayload(int peer) {
  Partner& partner = partners_[peer];
  return std::exchange(partner.arrived, partner.begun) < partner.begun;
}

bool AllToAll::OnLinkLost(int peer) {
  Partner& partner = partners_[peer];
  partner.proposed = false;
  if (!agreed_) return partner.begun == 0;
  return !Awaits(peer);
}

void AllToAll::Vote() {
  const v1::PeerMessage message = ReceivedMessage(step_);
  for (const int peer : others_) {
    const gossip_parts::Neighbour& n = neighbours_->at(peer);
    if (n.up) effects_->emplace_back(gossip_effect::Send{n.link, message});
  }
}

std::vector<int> AllToAll::Abandon() {
  std::vector<int> senders;
  for (const int peer : others_) {
    const Partner& partner = partners_[peer];
    if (!partner.proposed || partner.arrived == steps()) continue;
    // A peer in a later round has announced all payloads of this one.
    const gossip_parts::Neighbour& n = neighbours_->at(peer);
    if (n.IsPast(step_.round()) && partner.begun == partner.arrived) {
      Disarm(peer);
    } else {
      senders.push_back(peer);
    }
  }
  return senders;
}

void AllToAll::Withdraw() {
  for (const int peer : others_) {
    if (partners_[peer].proposed) Disarm(peer);
  }
}

void AllToAll::Disarm(int peer) {
  effects_->emplace_back(gossip_effect::Disarm{neighbours_->at(peer).link});
}

bool AllToAll::has_moved() const {
  return agreed_ || absl::c_any_of(partners_, [](const Partner& p) {
           return p.begun > 0;
         });
}

bool AllToAll::holds_sum() const {
  return shared_ == pieces_ && AllArrived(steps());
}

bool AllToAll::Awaits(int peer) const {
  return partners_[peer].arrived < steps() || !partners_[peer].voted;
}

bool AllToAll::unanimous() const {
  return absl::c_none_of(others_, [this](int peer) { return Awaits(peer); });
}

bool AllToAll::AllArrived(int payloads) const {
  return absl::c_all_of(
      others_, [&](int peer) { return partners_[peer].arrived >= payloads; });
}

}  // namespace parley

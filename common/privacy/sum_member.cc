#include "common/privacy/sum_member.h"

#include <algorithm>
#include <functional>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/base/log.h"

namespace parley {
namespace {

template <typename... Parts>
absl::Status RefuseSum(const Parts&... parts) {
  return absl::InvalidArgumentError(
      absl::StrCat("this client refuses the secure sum: ", parts...));
}

// The two ends of a pair seal at most two messages each under their key.
uint64_t SharesNumber(uint32_t sender) { return 2 * uint64_t{sender}; }
uint64_t ConfirmationNumber(uint32_t sender) {
  return SharesNumber(sender) + 1;
}

}  // namespace

SumMember::SumMember(uint32_t min_clients) {
  keys_.set_mask_key(mask_key_.public_key());
  keys_.set_seal_key(seal_key_.public_key());
  keys_.set_min_clients(min_clients);
}

absl::Status SumMember::Join(const v1::Roster& roster, uint32_t index) {
  if (!roster_id_.empty()) {
    return roster.id() == roster_id_
               ? absl::OkStatus()
               : RefuseSum("its one-time keys belong to another sum");
  }
  if (roster.size() < kMinSumClients || roster.size() > kMaxSumClients ||
      index >= roster.size()) {
    return RefuseSum("it has ", roster.size(), " clients; expected ",
                     kMinSumClients, " to ", kMaxSumClients);
  }
  const SumGraph graph = SumGraph::Of(roster);
  const std::vector<uint32_t> around = graph.Around(index);
  if (!std::ranges::equal(roster.members(), around, {},
                          &v1::Roster::Member::index) ||
      roster.id().size() != kKeyBytes ||
      (graph.complete() && roster.id() != RosterId(roster))) {
    return RefuseSum("the list of its clients is inconsistent");
  }
  std::map<uint32_t, Peer> peers;
  std::set<std::string> names;
  for (const v1::Roster::Member& member : roster.members()) {
    if (!names.insert(member.name()).second) {
      return RefuseSum("it lists ", member.name(), " twice");
    }
    Peer& peer = peers[member.index()];
    peer.name = member.name();
    const v1::OneTimeKeys& keys = member.keys();
    if (member.index() == index) {
      if (keys.mask_key() == keys_.mask_key() &&
          keys.seal_key() == keys_.seal_key() &&
          keys.min_clients() == keys_.min_clients()) {
        continue;
      }
      return RefuseSum("the coordinator has altered this client's keys");
    }
    const auto mask_secret = mask_key_.Agree(keys.mask_key());
    const auto seal_secret = seal_key_.Agree(keys.seal_key());
    if (!mask_secret || !seal_secret) {
      return RefuseSum("the one-time keys of ", member.name(), " are invalid");
    }
    peer.mask_secret = *mask_secret;
    peer.seal_secret = *seal_secret;
    peer.seal_key = DerivePairKey(*seal_secret, "parley seal" + roster.id(),
                                  index, member.index());
  }

  roster_id_ = roster.id();
  graph_ = graph;
  index_ = index;
  peers_ = std::move(peers);
  const auto seeds = SplitKey(own_seed_, graph.threshold, around);
  const auto keys = SplitKey(mask_key_.secret(), graph.threshold, around);
  for (size_t i = 0; i < around.size(); ++i) {
    const std::string shares = seeds[i] + keys[i];
    if (around[i] == index_) {
      held_[index_] = shares;
      continue;
    }
    v1::Sealed& sealed = dealt_.emplace_back();
    sealed.set_peer(around[i]);
    sealed.set_box(Seal(peers_[around[i]].seal_key, SharesNumber(index_),
                        roster_id_, shares));
  }
  return absl::OkStatus();
}

absl::Status SumMember::Receive(const v1::SecureTask::Mask& task) {
  PARLEY_CHECK(!roster_id_.empty() && !masked());
  std::map<uint32_t, std::string> held = {{index_, held_[index_]}};
  for (const v1::Sealed& sealed : task.shares()) {
    const auto peer = peers_.find(sealed.peer());
    if (peer == peers_.end() || held.contains(sealed.peer())) {
      return RefuseSum("it received key shares from an unexpected client");
    }
    auto shares = Unseal(peer->second.seal_key, SharesNumber(sealed.peer()),
                         roster_id_, sealed.box());
    if (!shares || sealed.box().size() != kDealtBytes) {
      return RefuseSum("the key shares of ", peer->second.name,
                       " are damaged or belong to another sum");
    }
    held[sealed.peer()] = *std::move(shares);
  }
  if (std::ssize(held) < graph_.threshold) {
    return RefuseSum("only ", held.size(),
                     " clients take part, but the sum requires ",
                     graph_.threshold);
  }
  held_ = std::move(held);
  return absl::OkStatus();
}

std::string SumMember::DealersDigest() const {
  std::vector<std::string> names;
  for (const auto& [dealer, shares] : held_) {
    names.push_back(peers_.at(dealer).name);
  }
  return NamesDigest(std::move(names));
}

Masks SumMember::Mask(absl::string_view context) {
  PARLEY_CHECK(std::ssize(held_) >= graph_.threshold && !masked());
  // In a sparse graph, no member knows all dealers.
  binding_ = Transcript("parley binding")
                 .Add(roster_id_)
                 .Add(graph_.complete() ? DealersDigest() : "")
                 .Add(context)
                 .Digest();
  Masks masks(binding_);
  masks.AddOwn(own_seed_, /*subtract=*/false);
  for (const auto& [dealer, shares] : held_) {
    if (dealer == index_) continue;
    masks.AddPair(peers_[dealer].mask_secret, index_, dealer);
  }
  return masks;
}

absl::Status SumMember::Accept(const v1::SecureTask::Survivors& survivors) {
  PARLEY_CHECK(masked());
  std::vector<uint32_t> members(survivors.members().begin(),
                                survivors.members().end());
  if (!survivors_.empty()) {
    return members == survivors_ && survivors.digest() == survivors_digest_
               ? absl::OkStatus()
               : RefuseSum(
                     "the coordinator has changed the list of clients that "
                     "contributed");
  }
  std::vector<std::string> names;
  for (const uint32_t member : members) {
    if (held_.contains(member)) names.push_back(peers_[member].name);
  }
  if (names.size() != members.size() ||
      absl::c_adjacent_find(members, std::greater_equal<>()) != members.end() ||
      !absl::c_binary_search(members, index_) ||
      survivors.digest().size() != kKeyBytes ||
      (graph_.complete() && survivors.digest() != NamesDigest(names))) {
    return RefuseSum(
        "the coordinator's list of clients that contributed is inconsistent");
  }
  if (std::ssize(members) < graph_.threshold) {
    return RefuseSum("only ", members.size(),
                     " clients have contributed, but the sum requires ",
                     graph_.threshold);
  }
  survivors_ = std::move(members);
  survivors_digest_ = survivors.digest();
  return absl::OkStatus();
}

std::string SumMember::ConfirmationContext() const {
  return binding_ + survivors_digest_;
}

void SumMember::Confirm(v1::SecureAnswer& answer) const {
  for (const uint32_t member : survivors_) {
    if (member == index_) continue;
    v1::Sealed& sealed = *answer.add_confirmations();
    sealed.set_peer(member);
    sealed.set_box(Seal(peers_.at(member).seal_key, ConfirmationNumber(index_),
                        ConfirmationContext(), ""));
  }
}

absl::Status SumMember::Unmask(const v1::SecureTask::Survivors& survivors,
                               v1::SecureAnswer& answer) const {
  PARLEY_CHECK(!survivors_.empty());
  // A mask key is released only for a list that a threshold of members, and so
  // more than two thirds, have accepted. No other list can then be opened.
  if (graph_.complete() && survivors_.size() < held_.size()) {
    std::set<uint32_t> confirmed = {index_};
    for (const v1::Sealed& sealed : survivors.confirmations()) {
      const uint32_t sender = sealed.peer();
      if (sender != index_ && absl::c_binary_search(survivors_, sender) &&
          Unseal(peers_.at(sender).seal_key, ConfirmationNumber(sender),
                 ConfirmationContext(), sealed.box())) {
        confirmed.insert(sender);
      }
    }
    if (std::ssize(confirmed) < graph_.threshold) {
      return RefuseSum("only ", confirmed.size(),
                       " clients have confirmed the same contributors, model "
                       "and settings, but the sum requires ",
                       graph_.threshold);
    }
  }
  for (const auto& [dealer, shares] : held_) {
    const bool survived = absl::c_binary_search(survivors_, dealer);
    v1::SecureAnswer::Share& share = *answer.add_shares();
    share.set_owner(dealer);
    share.set_value(shares.substr(survived ? 0 : kShareBytes, kShareBytes));
  }
  return absl::OkStatus();
}

Masks SumMember::MaskFollowUp(uint64_t number, absl::string_view context) {
  PARLEY_CHECK(CanFollowUp(number));
  follow_ups_ = number;
  Masks masks(Transcript("parley follow-up")
                  .Add(binding_)
                  .Add(survivors_digest_)
                  .Add(number)
                  .Add(context)
                  .Digest());
  for (const uint32_t member : survivors_) {
    if (member == index_) continue;
    masks.AddPair(peers_.at(member).seal_secret, index_, member);
  }
  return masks;
}

}  // namespace parley

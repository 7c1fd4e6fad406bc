#include "server/algorithms/secure/key_exchange.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "common/privacy/crypto.h"
#include "common/privacy/sum_member.h"

namespace parley {
namespace {

constexpr size_t kMaxOfferBytes = 32 << 10;

}  // namespace

bool AddressesEach(const google::protobuf::RepeatedPtrField<v1::Sealed>& sent,
                   std::vector<uint32_t> receivers, uint32_t sender,
                   size_t bytes) {
  std::erase(receivers, sender);
  return std::ranges::equal(sent, receivers, {}, &v1::Sealed::peer) &&
         absl::c_all_of(sent, [bytes](const v1::Sealed& sealed) {
           return sealed.box().size() == bytes;
         });
}

bool KeyExchange::IsCurrent(const std::string& client,
                            uint64_t incarnation) const {
  const Client* registered = context_.registry.Find(client);
  return registered != nullptr && registered->incarnation == incarnation;
}

absl::Status KeyExchange::Take(const std::string& client,
                               const v1::SecureAnswer& answer) {
  const v1::OneTimeKeys& keys = answer.keys();
  const auto seat = seats_.find(client);
  const bool deals = !answer.dealt().empty();
  if ((answer.has_keys() && (keys.mask_key().size() != kKeyBytes ||
                             keys.seal_key().size() != kKeyBytes ||
                             keys.ByteSizeLong() > kMaxOfferBytes)) ||
      (deals &&
       (seat == seats_.end() ||
        !AddressesEach(answer.dealt(), graph_.Around(seat->second.index),
                       seat->second.index, kDealtBytes)))) {
    return absl::InvalidArgumentError(
        "protocol error (a bug or a Parley version mismatch): the keys or "
        "shares for the secure sum are malformed");
  }
  if (answer.has_keys()) {
    offers_[client] = {context_.registry.Find(client)->incarnation, keys};
  }
  if (deals && !std::exchange(seat->second.dealt, true)) {
    for (const v1::Sealed& sealed : answer.dealt()) {
      inboxes_[sealed.peer()].emplace_back(sealed).set_peer(seat->second.index);
    }
  }
  return absl::OkStatus();
}

bool KeyExchange::HasKeysOf(Names clients) const {
  return absl::c_all_of(clients, [this](const std::string& client) {
    const auto offer = offers_.find(client);
    return offer != offers_.end() &&
           IsCurrent(client, offer->second.incarnation);
  });
}

void KeyExchange::NewRoster(Names clients) {
  DropRoster();
  // The places on the ring are random, so clients cannot choose neighbours.
  std::map<std::string, const std::string*> order;
  ++rosters_;
  for (const std::string& client : clients) {
    order[Transcript("parley place")
              .Add(context_.options.token_key)
              .Add(rosters_)
              .Add(client)
              .Digest()] = &client;
  }
  for (const auto& [place, client] : order) {
    Offer offer = std::move(offers_.extract(*client).mapped());
    const auto index = static_cast<uint32_t>(seats_.size());
    seats_[*client] = {index, offer.incarnation};
    v1::Roster::Member& member = *roster_.add_members();
    member.set_index(index);
    member.set_name(*client);
    *member.mutable_keys() = std::move(offer.keys);
  }
  roster_.set_size(roster_.members_size());
  roster_.set_id(RosterId(roster_));
  graph_ = SumGraph::Of(roster_);
  inboxes_.resize(seats_.size());
  if (offers_.size() > 2 * context_.registry.size()) {
    std::erase_if(offers_, [this](const auto& offer) {
      return !IsCurrent(offer.first, offer.second.incarnation);
    });
  }
}

void KeyExchange::DropRoster() {
  roster_.Clear();
  seats_.clear();
  inboxes_.clear();
}

bool KeyExchange::IsDealtBy(Names clients) const {
  return clients.size() == seats_.size() &&
         absl::c_all_of(clients, [this](const std::string& client) {
           const auto seat = seats_.find(client);
           return seat != seats_.end() && seat->second.dealt &&
                  IsCurrent(client, seat->second.incarnation);
         });
}

v1::Roster KeyExchange::ViewOf(const std::string& member) const {
  v1::Roster view;
  view.set_id(roster_.id());
  view.set_size(roster_.size());
  for (const uint32_t index : graph_.Around(seats_.at(member).index)) {
    *view.add_members() = roster_.members(static_cast<int>(index));
  }
  return view;
}

void KeyExchange::Address(const std::string& member,
                          v1::SecureTask::Mask& task) const {
  const std::vector<v1::Sealed>& inbox = inboxes_[seats_.at(member).index];
  task.set_roster(roster_.id());
  task.mutable_shares()->Assign(inbox.begin(), inbox.end());
}

bool KeyExchange::CanOpen(Names survivors) const {
  const auto has_keys = [this](const std::string& client) {
    return IsCurrent(client, seats_.at(client).incarnation) &&
           context_.registry.Find(client)->session != 0;
  };
  return absl::c_count_if(survivors, has_keys) >= graph_.survivors;
}

void KeyExchange::Seal(Names survivors, v1::SealedSum& sum) {
  for (v1::Roster::Member& member : *roster_.mutable_members()) {
    member.mutable_keys()->clear_certificate();
    member.mutable_keys()->clear_signature();
    if (seats_.at(member.name()).dealt) sum.add_dealers(member.index());
  }
  for (const std::string& name : survivors) {
    sum.add_survivors(seats_.at(name).index);
  }
  absl::c_sort(*sum.mutable_survivors());
  *sum.mutable_roster() = std::move(roster_);
  DropRoster();
}

}  // namespace parley

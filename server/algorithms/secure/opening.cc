#include "server/algorithms/secure/opening.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "common/privacy/masks.h"
#include "common/privacy/sum_member.h"
#include "server/algorithms/secure/key_exchange.h"

namespace parley {
namespace {

absl::Status MalformedOpening() {
  return absl::InvalidArgumentError(
      "protocol error (a bug or a Parley version mismatch): the confirmations "
      "or shares that open the secure sum are malformed");
}

}  // namespace

std::vector<std::string> SurvivorsOf(const v1::SealedSum& sum) {
  std::vector<std::string> names;
  for (const uint32_t index : sum.survivors()) {
    names.push_back(sum.roster().members(static_cast<int>(index)).name());
  }
  absl::c_sort(names);
  return names;
}

Opening::Opening(v1::SealedSum sum)
    : sum_(std::move(sum)),
      graph_(SumGraph::Of(sum_.roster())),
      digest_(NamesDigest(SurvivorsOf(sum_))),
      shares_(graph_.size) {
  for (const v1::Roster::Member& member : sum_.roster().members()) {
    index_of_[member.name()] = member.index();
  }
}

std::vector<uint32_t> Opening::Near(
    uint32_t survivor,
    const google::protobuf::RepeatedField<uint32_t>& members) const {
  std::vector<uint32_t> near = graph_.Around(survivor);
  std::erase_if(near, [&members](uint32_t index) {
    return !absl::c_binary_search(members, index);
  });
  return near;
}

v1::SecureTask::Survivors Opening::RequestFor(
    const std::string& survivor) const {
  const uint32_t index = index_of_.at(survivor);
  v1::SecureTask::Survivors request;
  request.set_roster(sum_.roster().id());
  request.set_digest(digest_);
  for (const uint32_t member : Near(index, sum_.survivors())) {
    request.add_members(member);
  }
  if (const auto inbox = confirmations_.find(index);
      inbox != confirmations_.end()) {
    for (const auto& [sender, box] : inbox->second) {
      v1::Sealed& sealed = *request.add_confirmations();
      sealed.set_peer(sender);
      sealed.set_box(box);
    }
  }
  return request;
}

absl::Status Opening::TakeConfirmations(const std::string& survivor,
                                        const v1::SecureAnswer& answer) {
  const uint32_t index = index_of_.at(survivor);
  if (!AddressesEach(answer.confirmations(), Near(index, sum_.survivors()),
                     index, kConfirmationBytes)) {
    return MalformedOpening();
  }
  for (const v1::Sealed& sealed : answer.confirmations()) {
    confirmations_[sealed.peer()][index] = sealed.box();
  }
  return absl::OkStatus();
}

absl::Status Opening::TakeShares(const std::string& survivor,
                                 const v1::SecureAnswer& answer) {
  const uint32_t index = index_of_.at(survivor);
  if (!std::ranges::equal(answer.shares(), Near(index, sum_.dealers()), {},
                          &v1::SecureAnswer::Share::owner) ||
      absl::c_any_of(answer.shares(), [](const auto& share) {
        return share.value().size() != kShareBytes;
      })) {
    return MalformedOpening();
  }
  for (const v1::SecureAnswer::Share& share : answer.shares()) {
    KeyShares& shares = shares_[share.owner()];
    if (std::ssize(shares) < graph_.threshold) shares[index] = share.value();
  }
  return absl::OkStatus();
}

bool Opening::HasAllShares() const {
  return absl::c_all_of(MaskOwners(sum_), [this](uint32_t owner) {
    return std::ssize(shares_[owner]) >= graph_.threshold;
  });
}

}  // namespace parley

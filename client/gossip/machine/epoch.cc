#include "client/gossip/machine/epoch.h"

#include <map>

#include "absl/algorithm/container.h"
#include "common/base/log.h"

namespace parley::gossip_parts {

Epoch::Epoch(const GossipMachineOptions& options,
             std::shared_ptr<EdgePlan> plan)
    : hello_(options.hello),
      names_(options.names),
      plan_(std::move(plan)),
      peers_(plan_->peers()) {
  PARLEY_CHECK(static_cast<int>(names_.size()) == peers_);
  PARLEY_CHECK(self() >= 0 && self() < peers_);
}

bool Epoch::NextOmits(int peer) const {
  return next_ && !absl::c_linear_search(next_->names, names_[peer]);
}

gossip_effect::ChangeEpoch Epoch::Advance(int64_t round) {
  GossipMembership next = *std::exchange(next_, std::nullopt);
  std::map<std::string, int> index_of;
  for (size_t i = 0; i < next.names.size(); ++i) {
    index_of[next.names[i]] = static_cast<int>(i);
  }
  std::vector<int> index;
  for (const std::string& name : names()) {
    const auto it = index_of.find(name);
    index.push_back(it == index_of.end() ? -1 : it->second);
  }
  std::vector<bool> begins_anew(next.names.size(), false);
  for (size_t i = 0; i < next.since.size(); ++i) {
    begins_anew[i] = next.since[i] > number();
  }
  names_ = std::move(next.names);
  plan_ = std::move(next.plan);
  peers_ = plan_->peers();
  hello_.set_epoch(next.epoch);
  hello_.set_index(next.self);
  hello_.set_schedule_hash(plan_->schedule().hash());
  return {round, next.self, std::move(index), std::move(next.addresses),
          std::move(begins_anew)};
}

}  // namespace parley::gossip_parts

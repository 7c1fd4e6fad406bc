#include "server/algorithms/secure/follow_up_sums.h"

#include <algorithm>

#include "common/privacy/sum_graph.h"
#include "server/algorithms/secure/opening.h"

namespace parley {

void FollowUpSums::Begin(const v1::SealedSum& opened) {
  End();
  if (context_.fleet || context_.options.config.privacy().has_dp() ||
      !SumGraph::Of(opened.roster()).complete()) {
    return;
  }
  for (const std::string& name : SurvivorsOf(opened)) {
    const Client* const client = context_.registry.Find(name);
    if (client == nullptr || !client->follows_up_sums) return End();
    incarnations_[name] = client->incarnation;
  }
  *base_sum_.mutable_roster() = opened.roster();
  *base_sum_.mutable_dealers() = opened.dealers();
  *base_sum_.mutable_survivors() = opened.survivors();
  asked_ = 0;
}

bool FollowUpSums::Covers(const std::vector<std::string>& clients) const {
  return clients.size() == incarnations_.size() &&
         std::ranges::all_of(clients, [this](const std::string& name) {
           const Client* const client = context_.registry.Find(name);
           const auto known = incarnations_.find(name);
           return client != nullptr && known != incarnations_.end() &&
                  known->second == client->incarnation;
         });
}

void FollowUpSums::AskForNext(v1::SecureTask::Mask& task) {
  task.set_roster(base_sum_.roster().id());
  task.set_follow_up(++asked_);
}

}  // namespace parley

#include "server/algorithms/client_states.h"

namespace parley {

ClientStates::ClientStates(const v1::Checkpoint& checkpoint,
                           absl::Span<const v1::RoundOpened> script,
                           DeviceTable* devices)
    : devices_(devices),
      current_(checkpoint.client_states().begin(),
               checkpoint.client_states().end()),
      saved_{current_, {}} {
  for (const v1::RoundOpened& round : script) {
    for (const v1::CohortMember& member : round.cohort()) {
      if (!member.state_lost()) continue;
      lost_.emplace(round.round() - member.staleness(), member.client());
    }
  }
}

void ClientStates::Describe(const std::string& client, v1::Task& task) const {
  if (devices_ != nullptr) {
    if (const auto round = devices_->StateRoundOf(client)) {
      return task.set_state_round(*round);
    }
  }
  if (const auto it = current_.find(client); it != current_.end()) {
    // No client has a state of round -1.
    const bool lost = lost_.contains({task.task().round(), client});
    task.set_state_round(lost ? -1 : it->second.round());
  }
  if (task.kind() != v1::TRAIN) return;
  for (const ByClient& saved : saved_) {
    if (const auto it = saved.find(client); it != saved.end()) {
      task.add_keep_state_rounds(it->second.round());
    }
  }
}

void ClientStates::Advance(int64_t round, const v1::RoundCommitted& record) {
  for (const v1::TaskOutcome& task : record.outcomes()) {
    if (!task.counted() || task.kind() != v1::TRAIN) continue;
    const int64_t version = round - task.staleness();
    if (devices_ == nullptr ||
        !devices_->SetStateRound(task.client(), version)) {
      current_[task.client()].set_round(version);
    }
  }
}

void ClientStates::Save(v1::Checkpoint& head) {
  head.mutable_client_states()->insert(current_.begin(), current_.end());
  saved_[1] = std::exchange(saved_[0], current_);
}

}  // namespace parley

#include "server/algorithms/sums/roll_call.h"

#include <algorithm>
#include <utility>

#include "server/selection/selection.h"

namespace parley {

RollCall::RollCall(RoundContext* context, int32_t min_clients)
    : context_(*context), min_clients_(min_clients) {}

std::vector<std::string> RollCall::Pending() {
  changed_ |=
      0 < std::erase_if(answers_, [this](const auto& answer) {
        const Client* const client = context_.registry.Find(answer.first);
        return client == nullptr || client->incarnation != asked_[answer.first];
      });
  std::vector<std::string> pending;
  for (const std::string& name : context_.pool.Sorted()) {
    if (answers_.contains(name) || late_.contains(name)) continue;
    const Client& client = *context_.registry.Find(name);
    if (client.Can(v1::SURVEY)) {
      pending.push_back(name);
      continue;
    }
    asked_[name] = client.incarnation;
    answers_[name] = v1::UpdateReady();
    changed_ = true;
  }
  return pending;
}

void RollCall::Collect(step::RunPhase& phase) {
  phase.customize = [this](const std::string& name, v1::Task&) {
    asked_[name] = context_.registry.Find(name)->incarnation;
  };
  phase.accumulator = this;
}

void RollCall::AfterPhase(const Round& round) {
  for (const v1::TaskOutcome& task : round.record.outcomes()) {
    if (!task.counted() && context_.pool.Contains(task.client())) {
      late_.insert(task.client());
    }
  }
}

bool RollCall::RetryLate() { return !std::exchange(late_, {}).empty(); }

bool RollCall::TakeChange() { return std::exchange(changed_, false); }

int32_t RollCall::Missing() const {
  return Needed() - Evaluators() - static_cast<int32_t>(answers_.size());
}

int32_t RollCall::Quorum() const {
  return std::max(1, Needed() - Evaluators());
}

RollCall::Absences RollCall::Without(
    const std::vector<std::string>& sites) const {
  Absences absent;
  for (const auto& [name, incarnation] : asked_) absent[name] = std::nullopt;
  for (const auto& [name, why] : context_.registry.misfits().refusals()) {
    absent[name] = why;
  }
  for (const std::string& name : sites) absent.erase(name);
  return absent;
}

absl::Status RollCall::Accumulate(const v1::UpdateReady& answer) {
  answers_[answer.task().client()] = answer;
  changed_ = true;
  return absl::OkStatus();
}

int32_t RollCall::Evaluators() const {
  return static_cast<int32_t>(context_.evaluators.size());
}

// A stated quorum applies once enough clients have come and not refused.
int32_t RollCall::Needed() const {
  const v1::RunConfig& config = context_.options.config;
  int32_t came = Evaluators();
  for (const auto& [name, incarnation] : asked_) {
    if (!context_.registry.misfits().refusals().contains(name)) ++came;
  }
  return !config.has_gossip() && came >= min_clients_
             ? ShareOf(config.cohort().quorum(), min_clients_)
             : min_clients_;
}

}  // namespace parley

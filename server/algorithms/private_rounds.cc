#include "server/algorithms/private_rounds.h"

#include "absl/strings/match.h"

namespace parley {
namespace {

// In the reason with which clients since release 0.3 refuse a further update.
constexpr char kNoUpdateLeftText[] = "this client has sent all the updates";

}  // namespace

PrivateRounds::PrivateRounds(const DpPlan& plan, RoundContext* context)
    : context_(*context), budget_(plan, context->options.checkpoint) {
  // A stored secure sum is opened without its clients answering again.
  for (const v1::SealedSum& sum : context->options.sealed) {
    if (sum.round() <= context->options.committed_rounds) continue;
    for (const v1::TaskOutcome& outcome : sum.outcomes()) {
      budget_.AssumeRound(outcome.client(), outcome.kind() == v1::EVALUATE);
    }
  }
}

void PrivateRounds::Watch(Round& round, step::RunPhase& phase) {
  // A run that is stopped commits its round without asking the program again.
  round.record.set_epsilon(budget_.Epsilon());
  // An asynchronous phase draws from the pool at any time.
  const bool draws = phase.buffering.has_value();
  phase.observe = [this, &round, draws](const v1::UpdateReady& answer) {
    if (!answer.has_privacy_use()) return;
    const std::string& client = answer.task().client();
    budget_.Observe(client, answer.privacy_use());
    round.record.set_epsilon(budget_.Epsilon());
    if (draws && budget_.exhausted().contains(client)) {
      context_.pool.Remove(client);
    }
  };
  phase.is_final = [this, &round](const v1::TaskFailed& failure) {
    if (!absl::StrContains(failure.reason(), kNoUpdateLeftText)) return false;
    Exhaust(failure.task().client(), round);
    return true;
  };
}

// Counts the client's lost answers in its latest record.
void PrivateRounds::Exhaust(const std::string& client, Round& round) {
  v1::Checkpoint known;
  budget_.Save(known);
  const auto& records = (*known.mutable_privacy_uses())[client].uses();
  v1::PrivacyUse use = records.empty() ? v1::PrivacyUse() : *records.rbegin();
  use.set_updates(budget_.plan().updates);
  budget_.Observe(client, use);
  context_.pool.Remove(client);
  refused_in_ = round.number;
  round.record.set_epsilon(budget_.Epsilon());
}

int32_t PrivateRounds::NoteDeparted(Round& round) {
  departed_ = 0;
  for (const auto& [client, reason] : context_.registry.misfits().refusals()) {
    if (!absl::StrContains(reason, kNoUpdateLeftText)) continue;
    ++departed_;
    if (!budget_.exhausted().contains(client)) Exhaust(client, round);
  }
  return departed_;
}

int64_t PrivateRounds::RetireExhausted() {
  int64_t registered = departed_;
  for (const std::string& client : budget_.exhausted()) {
    context_.pool.Remove(client);  // It returns there whenever it registers.
    if (context_.registry.Find(client) != nullptr) ++registered;
  }
  return registered;
}

}  // namespace parley

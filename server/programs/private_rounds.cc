#include "server/programs/private_rounds.h"

namespace parley {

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
}

int64_t PrivateRounds::RetireExhausted() {
  int64_t registered = 0;
  for (const std::string& client : budget_.exhausted()) {
    context_.pool.Remove(client);  // It returns there whenever it registers.
    if (context_.registry.Find(client) != nullptr) ++registered;
  }
  return registered;
}

}  // namespace parley

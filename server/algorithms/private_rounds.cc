#include "server/algorithms/private_rounds.h"

#include <algorithm>

namespace parley {

PrivateRounds::PrivateRounds(const DpPlan& plan, RoundContext* context)
    : context_(*context), budget_(plan, context->options.checkpoint) {
  if (context_.fleet) context_.fleet->devices.Limit(plan.updates);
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
  RecordEpsilon(round);
  // An asynchronous phase draws from the pool at any time.
  const bool draws = phase.buffering.has_value();
  phase.observe = [this, &round, draws](const v1::UpdateReady& answer) {
    if (!answer.has_privacy_use()) return;
    const std::string& client = answer.task().client();
    Observe(client, answer.privacy_use());
    RecordEpsilon(round);
    if (draws && budget_.exhausted().contains(client)) {
      context_.pool.Remove(client);
    }
  };
  phase.is_final = [this, &round](const v1::TaskFailed& failure) {
    if (failure.cause().code() != v1::Cause::NO_UPDATES_LEFT) return false;
    Exhaust(failure.task().client(), round);
    return true;
  };
}

void PrivateRounds::Observe(const std::string& client,
                            const v1::PrivacyUse& use) {
  if (!IsDevice(client)) return budget_.Observe(client, use);
  // Its selection has counted one update. A device without a ledger file counts
  // from 0 each time, so only the increase since its first report adds to that.
  DeviceTable& devices = context_.fleet->devices;
  int64_t& before = context_.registry.Find(client)->reported_updates;
  const int64_t updates =
      std::clamp(use.updates(), before, budget_.plan().updates);
  const int64_t further = before > 0 ? updates - before : 0;
  before = updates;
  devices.RaiseRounds(client,
                      std::max(updates, devices.RoundsOf(client) + further));
}

void PrivateRounds::RecordEpsilon(Round& round) {
  if (context_.fleet) budget_.Cover(context_.fleet->devices.most_rounds());
  round.record.set_epsilon(budget_.Epsilon());
}

// Counts the client's lost answers in its latest record.
void PrivateRounds::Exhaust(const std::string& client, Round& round) {
  v1::Checkpoint known;
  budget_.Save(known);
  const auto& records = (*known.mutable_privacy_uses())[client].uses();
  v1::PrivacyUse use = records.empty() ? v1::PrivacyUse() : *records.rbegin();
  use.set_updates(budget_.plan().updates);
  if (IsDevice(client)) {
    context_.fleet->devices.RaiseRounds(client, use.updates());
    context_.fleet->devices.Deselect(client);
  } else {
    budget_.Observe(client, use);
  }
  context_.pool.Remove(client);
  refused_in_ = round.number;
  RecordEpsilon(round);
}

int32_t PrivateRounds::NoteDeparted(Round& round) {
  departed_ = 0;
  for (const std::string& client : context_.registry.misfits().exhausted()) {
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

#include "server/round/message_phase.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/wire/coded_payload.h"

namespace parley {
namespace {

step::RunPhase MessagePhaseSpec(const RoundContext& context) {
  step::RunPhase spec;
  spec.name = spec.title = "messages";
  spec.activity = "replying";
  spec.task.set_kind(v1::MESSAGE);
  spec.task.mutable_task()->set_run(context.options.run);
  spec.task.mutable_task()->set_term(context.options.term);
  return spec;
}

}  // namespace

MessagePhase::MessagePhase(RoundContext* context)
    : Phase(MessagePhaseSpec(*context), context) {}

void MessagePhase::Pump() {
  tasks().Pump();
  std::deque<event::AppStep>& steps = context().app_steps;
  for (; !steps.empty() && verdict() == Verdict::kOpen; steps.pop_front()) {
    for (OutgoingMessage& message : steps.front().messages) {
      Enqueue(std::move(message));
    }
  }
  while (!expiries_.empty() && expiries_.begin()->first <= context().out.now) {
    Expire(expiries_.begin()->second);
  }
  for (const std::string& client : std::exchange(ready_, {})) SendNext(client);
}

void MessagePhase::Enqueue(OutgoingMessage message) {
  const int64_t id = message.id;
  const absl::Time expires = context().out.now + message.ttl;
  mailboxes_[message.client].queue.push_back(id);
  ready_.push_back(message.client);
  expiries_.emplace(expires, id);
  pending_[id] = {std::move(message), expires};
}

void MessagePhase::SendNext(const std::string& client) {
  Mailbox& mailbox = mailboxes_[client];
  for (; mailbox.current == 0 && !mailbox.queue.empty();
       mailbox.queue.pop_front()) {
    const int64_t id = mailbox.queue.front();
    const auto pending = pending_.find(id);
    if (pending == pending_.end()) continue;
    if (context().registry.Find(client) == nullptr) {
      Deliver(id, absl::UnavailableError("the client is not registered"));
      continue;
    }
    OutgoingMessage& message = pending->second.message;
    v1::Task task = spec().task;
    task.mutable_task()->set_round(round_);
    task.set_model_version(id);  // It tells a new message from a repeated one.
    task.set_question(std::move(message.header));
    *task.add_payloads() = MessagePayload(message.body.bytes.size());
    mailbox.current = id;
    tasks().Assign(client, std::move(task), std::move(message.body));
  }
  if (mailbox.current == 0) mailboxes_.erase(client);
}

void MessagePhase::Expire(int64_t id) {
  const auto expired = absl::DeadlineExceededError("the message has expired");
  const std::string& client = pending_.at(id).message.client;
  if (mailboxes_.at(client).current != id) return Deliver(id, expired);
  const size_t i = *tasks().Find(client);
  tasks().Cancel(i, expired.message());
  EndTask(i, expired);
}

void MessagePhase::ExpireAll() {
  while (!pending_.empty()) Expire(pending_.begin()->first);
}

void MessagePhase::OnComplete(size_t i) {
  const UpdateId reply = context().transfers.Release(tasks()[i].lane);
  tasks().Fold(i);
  tasks().TellCounted(i);
  EndTask(i, reply);
}

void MessagePhase::OnFailed(size_t i) {
  tasks().Close(i);
  const Slot& slot = tasks()[i];
  EndTask(i, context().registry.Find(slot.client) == nullptr
                 ? absl::UnavailableError(slot.reason)
                 : absl::AbortedError(slot.reason));
}

// The app decides what follows from a failure, so there is no back-off.
bool MessagePhase::Excuse(size_t i, Client& client,
                          const v1::TaskFailed& failure) {
  const std::string reason = Printable(failure.reason());
  context().out.Warn(absl::StrCat(client.name, " did not reply: ", reason));
  tasks().Cancel(i, reason);
  EndTask(i, absl::AbortedError(reason));
  return true;
}

void MessagePhase::OnStarved(size_t i) {
  for (size_t j = 0; j < tasks().size(); ++j) {
    if (j != i && tasks()[j].lane.update != 0) return;  // Its end frees space.
  }
  RefuseForSpace(i);
}

void MessagePhase::EndTask(size_t i, absl::StatusOr<UpdateId> reply) {
  Slot& slot = tasks()[i];
  slot.message.reset();
  outcomes_.emplace_back(tasks().OutcomeOf(i)).clear_staleness();
  ready_.push_back(slot.client);
  Deliver(std::exchange(mailboxes_.at(slot.client).current, 0),
          std::move(reply));
}

void MessagePhase::Deliver(int64_t id, absl::StatusOr<UpdateId> reply) {
  expiries_.erase({pending_.at(id).expires, id});
  pending_.erase(id);
  active_at_ = context().out.now;
  context().out.Add(effect::Deliver{id, std::move(reply)});
}

absl::Time MessagePhase::NextTimer() const {
  const absl::Time next = tasks().NextTimer();
  return expiries_.empty() ? next : std::min(next, expiries_.begin()->first);
}

Phase::Verdict MessagePhase::verdict() const {
  const std::deque<event::AppStep>& steps = context().app_steps;
  return !steps.empty() && (steps.front().end_round || steps.front().sum)
             ? Verdict::kComplete
             : Verdict::kOpen;
}

void MessagePhase::Close(v1::RoundCommitted& record) {
  for (v1::TaskOutcome& outcome : std::exchange(outcomes_, {})) {
    *record.add_outcomes() = std::move(outcome);
  }
}

void MessagePhase::Abandon(absl::string_view reason, v1::RoundCommitted&) {
  for (size_t i = 0; i < tasks().size(); ++i) {
    if (tasks()[i].message) tasks().Cancel(i, reason);
  }
  pending_.clear();
  expiries_.clear();
  mailboxes_.clear();
}

Phase::Counts MessagePhase::counts() const {
  const auto ended = static_cast<int32_t>(outcomes_.size());
  const int32_t asked = ended + static_cast<int32_t>(pending_.size());
  return {asked, ended, asked, 0};
}

std::string MessagePhase::WaitsFor() const {
  if (!pending_.empty()) return Phase::WaitsFor();
  return absl::StrCat("waiting for the app's next message (",
                      context().registry.size(), " clients registered)",
                      Idle() ? "; its log shows whether it needs more" : "");
}

}  // namespace parley

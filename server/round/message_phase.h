// The only phase of a run with `messages`: it delivers each message of the app
// to its client, and the outcome to the app.
#ifndef PARLEY_SERVER_ROUND_MESSAGE_PHASE_H_
#define PARLEY_SERVER_ROUND_MESSAGE_PHASE_H_

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/round/phase.h"

namespace parley {

// One object serves all rounds, and messages outlive the round in which they
// were sent. It takes them from RoundContext::app_steps, and is complete while
// the first of those ends the round or asks for a sum. A client gets its
// messages one at a time, in order. Each message has exactly one
// effect::Deliver, unless the run ends first. Not thread-safe.
class MessagePhase final : public Phase {
 public:
  explicit MessagePhase(RoundContext* context);

  // Sets the round that the tasks from now on belong to.
  void Open(int64_t round) { round_ = round; }
  // Lets all messages expire, so that another phase can run.
  void ExpireAll();

  void Pump() override;
  absl::Time NextTimer() const override;
  Verdict verdict() const override;
  void Close(v1::RoundCommitted& record) override;
  void Abandon(absl::string_view reason, v1::RoundCommitted& record) override;
  void TellCounted() override {}  // Each client is told when it has replied.
  Counts counts() const override;
  // An app that sends nothing for long is probably waiting for more clients.
  bool Idle() const override {
    return pending_.empty() && context().out.now >= active_at_ + kPatience;
  }
  std::string WaitsFor() const override;

 private:
  struct Pending {
    OutgoingMessage message;
    absl::Time expires;
  };
  // The messages of one client.
  struct Mailbox {
    int64_t current = 0;        // The one that it has a task for, or 0.
    std::deque<int64_t> queue;  // Some may have expired.
  };

  void OnComplete(size_t i) override;
  void OnFailed(size_t i) override;
  void OnAvailable(Client&, std::optional<size_t>) override {}
  void OnStarved(size_t i) override;
  bool Excuse(size_t i, Client& client, const v1::TaskFailed& failure) override;

  void Enqueue(OutgoingMessage message);
  void SendNext(const std::string& client);
  void Expire(int64_t id);
  // Ends the message of a slot that is folded or closed.
  void EndTask(size_t i, absl::StatusOr<UpdateId> reply);
  void Deliver(int64_t id, absl::StatusOr<UpdateId> reply);

  int64_t round_ = 0;
  absl::Time active_at_ = absl::InfiniteFuture();  // Of the latest delivery.
  std::map<int64_t, Pending> pending_;
  std::set<std::pair<absl::Time, int64_t>> expiries_;  // Of pending_.
  std::map<std::string, Mailbox> mailboxes_;  // Of those who have messages.
  std::vector<std::string> ready_;  // Clients that may get their next message.
  std::vector<v1::TaskOutcome> outcomes_;  // Of the round.
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_MESSAGE_PHASE_H_

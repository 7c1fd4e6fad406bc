// Collects the effects of one step of a coordinator's state machine.
#ifndef PARLEY_SERVER_RUN_OUTBOX_H_
#define PARLEY_SERVER_RUN_OUTBOX_H_

#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "common/base/log.h"
#include "server/registry/registry.h"
#include "server/run/run_events.h"

namespace parley {

// The effects that all runs share: messages and log lines. Not thread-safe.
class RunOutbox {
 public:
  RunOutbox(std::string run, uint64_t term)
      : run_(std::move(run)), term_(term) {}
  virtual ~RunOutbox() = default;

  // The time of the current step.
  absl::Time now = absl::InfinitePast();

  const std::string& run() const { return run_; }
  uint64_t term() const { return term_; }

  void Send(SessionId session, v1::ServerMessage message) {
    message.set_run(run_);
    message.set_term(term_);
    Put(effect::Send{session, std::move(message)});
  }
  // Returns false if the client is not connected.
  bool Send(const Client& client, v1::ServerMessage message) {
    if (client.session == 0) return false;
    Send(client.session, std::move(message));
    return true;
  }
  void Goodbye(SessionId session, absl::string_view reason, bool run_over,
               bool retry) {
    v1::Goodbye goodbye;
    goodbye.set_reason(std::string(reason));
    goodbye.set_run_over(run_over);
    goodbye.set_retry(retry);
    Goodbye(session, goodbye);
  }
  void Goodbye(SessionId session, const v1::Goodbye& goodbye) {
    v1::ServerMessage message;
    *message.mutable_goodbye() = goodbye;
    Send(session, std::move(message));
  }
  void EndSession(SessionId session, absl::Status why) {
    Put(effect::EndSession{session, std::move(why)});
  }

  void Say(std::string text, LogLevel level = LogLevel::kInfo) {
    Put(effect::Say{level, std::move(text)});
  }
  void Warn(std::string text) { Say(std::move(text), LogLevel::kWarning); }

 private:
  virtual void Put(effect::Send e) = 0;
  virtual void Put(effect::EndSession e) = 0;
  virtual void Put(effect::Say e) = 0;

  const std::string run_;
  const uint64_t term_;
};

// `Effect` is a variant of the shared effects and the machine's own.
template <typename Effect>
class EffectOutbox final : public RunOutbox {
 public:
  using RunOutbox::RunOutbox;

  void Add(Effect effect) { effects_.push_back(std::move(effect)); }
  std::vector<Effect> Take() { return std::exchange(effects_, {}); }

 private:
  void Put(effect::Send e) override { Add(std::move(e)); }
  void Put(effect::EndSession e) override { Add(std::move(e)); }
  void Put(effect::Say e) override { Add(std::move(e)); }

  std::vector<Effect> effects_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_RUN_OUTBOX_H_

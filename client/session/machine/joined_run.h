// The run that a session has joined, and the trainer that was made for it.
#ifndef PARLEY_CLIENT_SESSION_MACHINE_JOINED_RUN_H_
#define PARLEY_CLIENT_SESSION_MACHINE_JOINED_RUN_H_

#include <cstdint>
#include <set>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "client/session/machine/step_context.h"

namespace parley::session_internal {

// Is empty until the first Join, and keeps its contents while the connection is
// down. A `message` must be a Registered from the coordinator at `server`.
class JoinedRun {
 public:
  // A coordinator process that the client has left for a later term is never
  // accepted again. Another one of an earlier term is accepted if no later one
  // has responded for this long: its folder was then restored or recreated,
  // since a deposed coordinator exits within seconds.
  static constexpr absl::Duration kStaleTimeout = absl::Minutes(1);

  enum class TrainerState { kNone, kMaking, kReady };
  // The largest difference between a registration and the previous one.
  enum class Change { kNone, kTerm, kRun, kTrainer };

  JoinedRun(StepContext* step, const v1::Register* client)
      : step_(step), client_(client) {}

  // Fails if the coordinator is stale and the client should try the next one.
  absl::Status CheckTerm(const v1::ServerMessage& message,
                         const std::string& server);
  // Returns whether the message needs a trainer other than the current one.
  bool NeedsNewTrainer(const v1::ServerMessage& message) const;
  // Adopts the registration. After kTrainer, the caller must call MakeTrainer.
  Change Join(v1::ServerMessage message, const std::string& server);

  void MakeTrainer();
  void ForgetTrainer() {
    trainer_state_ = TrainerState::kNone;
    ++trainer_;
  }
  void OnTrainerReady() { trainer_state_ = TrainerState::kReady; }
  uint64_t trainer() const { return trainer_; }
  TrainerState trainer_state() const { return trainer_state_; }
  bool has_trainer() const { return trainer_state_ == TrainerState::kReady; }

  const v1::Register& client() const { return *client_; }
  const std::string& name() const { return message_.run(); }
  uint64_t term() const { return message_.term(); }
  const v1::Registered& registered() const { return message_.registered(); }
  const v1::RunConfig& config() const { return registered().config(); }
  absl::Duration lease() const {
    return absl::Milliseconds(registered().lease_ms());
  }

 private:
  StepContext* const step_;
  const v1::Register* const client_;
  v1::ServerMessage message_;  // The latest registration.
  // The terms and tokens of the processes that were left for a later term. A
  // process always gives this client the same token, and no other process does.
  std::set<std::pair<uint64_t, std::string>> deposed_;
  absl::Time stale_since_ = absl::InfiniteFuture();
  uint64_t trainer_ = 0;
  TrainerState trainer_state_ = TrainerState::kNone;
};

}  // namespace parley::session_internal

#endif  // PARLEY_CLIENT_SESSION_MACHINE_JOINED_RUN_H_

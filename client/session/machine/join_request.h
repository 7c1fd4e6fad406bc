// The client's Register message, and the runs that it excludes.
#ifndef PARLEY_CLIENT_SESSION_MACHINE_JOIN_REQUEST_H_
#define PARLEY_CLIENT_SESSION_MACHINE_JOIN_REQUEST_H_

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/session/machine/step_context.h"

namespace parley::session_internal {

// Keeps the message up to date for the whole session. It sends nothing.
class JoinRequest {
 public:
  // A client of a queue tries a run again this long after a temporary failure.
  static constexpr absl::Duration kRetryAfter = absl::Seconds(15);

  // `retry_runs` are the runs in message.except_runs that failed temporarily.
  JoinRequest(StepContext* step, v1::Register message,
              std::vector<std::string> retry_runs)
      : step_(step),
        message_(std::move(message)),
        retry_runs_(std::move(retry_runs)) {}

  const v1::Register& message() const { return message_; }
  void SetPeerAddress(const std::string& address) {
    message_.set_peer_address(address);
  }

  // Records the runs that the client's other sessions have joined.
  void SetOtherRuns(std::vector<std::string> runs) {
    other_runs_ = std::move(runs);
  }
  bool has_other_runs() const { return other_runs_ && !other_runs_->empty(); }

  // Excludes a run that has refused this client.
  void Exclude(const std::string& run);
  // Excludes only the other sessions' runs, if they are known. Call it if the
  // coordinator is gone: the next one may resume a run that was over for this
  // client, for example because its end could not be written.
  void ForgetRefusals();

  void RetryLater(const std::string& run) { retry_runs_.push_back(run); }
  void CancelRetries() { retry_runs_.clear(); }
  // Returns true if the session has been `waiting` for a run for kRetryAfter
  // and has runs to retry. They are then no longer excluded, and the caller
  // must register again.
  bool MaybeRetry(bool waiting);
  absl::Time wake_at() const { return retry_at_; }

 private:
  StepContext* const step_;
  v1::Register message_;
  std::optional<std::vector<std::string>> other_runs_;
  std::vector<std::string> retry_runs_;
  absl::Time retry_at_ = absl::InfiniteFuture();
};

}  // namespace parley::session_internal

#endif  // PARLEY_CLIENT_SESSION_MACHINE_JOIN_REQUEST_H_

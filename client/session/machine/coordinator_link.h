// A session's connection to its coordinator: dialing with back-off, heartbeats,
// and leaving.
#ifndef PARLEY_CLIENT_SESSION_MACHINE_COORDINATOR_LINK_H_
#define PARLEY_CLIENT_SESSION_MACHINE_COORDINATOR_LINK_H_

#include <cstdint>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "client/session/machine/joined_run.h"
#include "client/session/machine/notice_outbox.h"
#include "client/session/machine/step_context.h"

namespace parley::session_internal {

enum class LinkState {
  kIdle,        // The session has not started.
  kDialing,     // The coordinator has not responded yet.
  kWaiting,     // The coordinator has no run for this client yet.
  kHeld,        // The client has an offer that it has not accepted.
  kJoined,      // The client is in a run.
  kBackingOff,  // There is no connection until the next Dial.
  kAway,        // The same, for a device between two check-ins.
  kLeaving,     // The client waits for the coordinator's Goodbye.
  kExited,
};

// Holds at most one connection at a time. It never changes state by itself: the
// owner acts if timed_out() or heartbeat_at() says so, and stops any work that
// depends on the connection before it calls Disconnect, Leave, Refuse or Exit.
class CoordinatorLink {
 public:
  // A coordinator may be silent for this long in kDialing and kWaiting.
  static constexpr absl::Duration kDialTimeout = absl::Seconds(20);
  // How long a leaving client waits for the Goodbye.
  static constexpr absl::Duration kLeaveTimeout = absl::Milliseconds(500);
  // How long it first waits for the response to its Register, if it is still
  // dialing. A client can leave only after it has been admitted.
  static constexpr absl::Duration kJoinTimeout = absl::Seconds(1);
  // The limit of the back-off after a minute without a coordinator.
  static constexpr absl::Duration kMaxLateBackoff = absl::Seconds(15);
  // The shortest heartbeat interval that a coordinator can ask for.
  static constexpr absl::Duration kMinHeartbeat = absl::Milliseconds(10);

  // `servers` must not be empty.
  CoordinatorLink(StepContext* step, const JoinedRun* run,
                  std::vector<std::string> servers, absl::Duration max_offline);

  // Connects to server(), sends `registration`, and enters kDialing. An open
  // connection is closed first.
  void Dial(v1::ClientMessage registration);
  // Closes the connection and enters kBackingOff.
  void Disconnect(absl::string_view why, bool try_next_server);
  // Closes the connection and enters kAway.
  void GoAway(absl::Duration absence);

  // Call it for each message. After a Pulse, the coordinator must respond to
  // heartbeats by silent_at().
  void OnMessageReceived(bool is_pulse);
  void SendHeartbeat(v1::ClientMessage message);
  absl::Time silent_at() const { return silent_at_; }

  // Records that the coordinator has ended, and expects to be back `within`
  // this time. That limits the time offline unless the client has a limit.
  void ExpectRestart(absl::Duration within, const std::string& last_message);

  // Enters kWaiting if it is dialing, and keeps the text for the log.
  void OnNotice(std::string text);
  // Enters kHeld, and remembers the offer's run, term and heartbeat interval.
  void OnOffer(const v1::ServerMessage& offer);
  // Enters kJoined. Call it after JoinedRun::Join.
  void OnJoined();
  // Returns to kHeld for the latest offer.
  void Hold() { Enter(LinkState::kHeld); }
  // Enters kWaiting, after the client has accepted the offer.
  void AwaitAdmission() { Enter(LinkState::kWaiting, kDialTimeout); }

  // Sends a message to the offered run in kHeld, and else to the joined run.
  void Send(v1::ClientMessage message, bool without_chunks = false);
  // As NoticeOutbox::Set, but removes data values from `text`.
  void SetSiteNotice(v1::SiteNotice::Kind kind, absl::string_view text,
                     const std::string& run, int64_t until = 0);

  // Sends the coordinator `reason` and enters kLeaving, or exits at once if
  // there is no connection. The session will end with `status`.
  void Leave(absl::string_view reason, const absl::Status& status);
  // Leaves the run to which `message` admits the client, without joining it.
  void Refuse(const v1::ServerMessage& message, const absl::Status& error);
  void OnMessageWhileLeaving(const v1::ServerMessage& message);
  // Closes the connection and emits the session's last effect.
  void Exit(absl::Status status, v1::Goodbye::FinalModel final_model = {});
  // The status to exit with after a Goodbye. Leave sets it; an offer resets it.
  const absl::Status& exit_status() const { return exit_status_; }
  void set_exit_status(const absl::Status& status) { exit_status_ = status; }

  LinkState state() const { return state_; }
  bool Is(LinkState state) const { return state_ == state; }
  bool is_offline() const {
    return Is(LinkState::kDialing) || Is(LinkState::kBackingOff);
  }
  bool is_joining() const {
    return Is(LinkState::kDialing) || Is(LinkState::kWaiting);
  }
  bool is_ending() const { return state_ >= LinkState::kLeaving; }
  // Events of any other connection are obsolete.
  uint64_t connection() const { return connection_; }
  const std::string& server() const { return servers_[server_]; }
  size_t server_count() const { return servers_.size(); }
  void SetServers(std::vector<std::string> servers);
  // Why the last connection ended, if no coordinator has responded since.
  const std::string& last_error() const { return last_error_; }
  // The text of the last Notice on this connection.
  const std::string& notice() const { return notice_; }

  // When the current state times out, or InfiniteFuture.
  absl::Time deadline() const { return deadline_; }
  bool timed_out() const { return step_->now() >= deadline_; }
  // Returns when the owner must Send a message, or InfiniteFuture.
  absl::Time heartbeat_at() const;
  // These three are meaningful only if is_offline().
  absl::Time offline_since() const { return offline_since_; }
  absl::Duration max_offline() const;
  absl::Status UnreachableError() const;

 private:
  void Enter(LinkState state,
             absl::Duration timeout = absl::InfiniteDuration());
  void OnResponse();
  void ScheduleHeartbeat();
  absl::Duration HeartbeatInterval() const;
  void BeginLeaving(absl::string_view reason, const absl::Status& status);
  void SendLeave(const std::string& run, uint64_t term);

  StepContext* const step_;
  const JoinedRun* const run_;
  std::vector<std::string> servers_;
  const absl::Duration max_offline_;

  LinkState state_ = LinkState::kIdle;
  absl::Time deadline_ = absl::InfiniteFuture();
  uint64_t connection_ = 0;
  size_t server_ = 0;
  std::string notice_;

  int failures_ = 0;
  absl::Time offline_since_;
  absl::Time online_since_;
  std::string last_error_;
  std::set<std::string> logged_failures_;  // Since the client last joined.
  absl::Duration restart_within_ = absl::InfiniteDuration();
  std::string last_message_;

  std::string offered_run_;
  uint64_t offered_term_ = 0;
  int64_t offered_heartbeat_ms_ = 0;
  absl::Time next_heartbeat_ = absl::InfiniteFuture();
  bool hears_pulses_ = false;
  absl::Time silent_at_ = absl::InfiniteFuture();
  NoticeOutbox site_notices_;

  std::string leave_reason_;
  absl::Status exit_status_;
};

}  // namespace parley::session_internal

#endif  // PARLEY_CLIENT_SESSION_MACHINE_COORDINATOR_LINK_H_

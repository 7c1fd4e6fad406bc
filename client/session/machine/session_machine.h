// A client's side of the protocol, as a pure state machine: it uses no I/O,
// threads, clock or tensors.
#ifndef PARLEY_CLIENT_SESSION_MACHINE_SESSION_MACHINE_H_
#define PARLEY_CLIENT_SESSION_MACHINE_SESSION_MACHINE_H_

#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "client/session/machine/check_in.h"
#include "client/session/machine/coordinator_link.h"
#include "client/session/machine/join_request.h"
#include "client/session/machine/joined_run.h"
#include "client/session/machine/peer_relay.h"
#include "client/session/machine/run_offer.h"
#include "client/session/machine/session_events.h"
#include "client/session/machine/step_context.h"
#include "client/session/machine/survey_responder.h"
#include "client/session/machine/task_runner.h"
#include "client/session/machine/wait_reporter.h"
#include "client/session/session_board.h"
#include "client/session/site_hours.h"
#include "common/base/random.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

struct SessionMachineOptions {
  v1::Register hello;                // Is sent on each new connection.
  std::vector<std::string> servers;  // Must not be empty.
  absl::Duration max_offline = absl::InfiniteDuration();
  absl::Duration report_every = absl::Seconds(10);  // May be infinite.
  // The runs in hello.except_runs that failed for a temporary reason.
  std::vector<std::string> retry_runs = {};
  // Whether `hello` has kReviewsFeature: a run must be offered first.
  bool reviews = false;
  TrainingHours hours = {};  // Requires `reviews`.
  CheckInPace pace = {};     // From an earlier session of the device.
};

// Whether a client that could not join a run for this reason should try again:
// a file may be missing or unreadable for a moment, but a site's limit stays.
bool MayBeTemporary(const absl::Status& status);

// Routes each event to the part that it concerns, and orders the transitions
// that concern several parts. It has no state besides the parts, which it owns.
// A part borrows only parts that are declared before it, and never calls back:
// if the session must disconnect or leave, the part's return value says so.
//
// Neither the machine nor its parts are thread-safe.
class SessionMachine {
 public:
  // `jitter` spreads the retries of many clients.
  SessionMachine(SessionMachineOptions options, Rng jitter);
  SessionMachine(const SessionMachine&) = delete;
  SessionMachine& operator=(const SessionMachine&) = delete;

  // Returns the effects to perform, in order. `now` must never decrease. After
  // an Exit, it returns no more effects.
  std::vector<SessionEffect> Step(SessionEvent event, absl::Time now);

  // Replaces the addresses, unless `servers` is empty. Call it between
  // connections.
  void SetServers(std::vector<std::string> servers) {
    link_.SetServers(std::move(servers));
  }

  // Returns when TimerFired is due. Early or repeated ones are harmless.
  absl::Time wake_at() const;

  SessionStatus Status() const { return reporter_.Status(); }

 private:
  void On(const session_event::Started&);
  void On(session_event::Received& event);
  void On(const session_event::Closed& event);
  void On(const session_event::TrainerMade& event);
  void On(session_event::Reviewed& event);
  void On(session_event::Surveyed& event);
  void On(const session_event::TransferEnded& event);
  void On(const session_event::TransferMoved& event);
  void On(session_event::Worked& event);
  void On(const session_event::PeerListens& event);
  void On(session_event::PeerReported& event);
  void On(session_event::PeerEnded& event);
  void On(session_event::PeerStatusChanged& event);
  void On(session_event::ResultRead& event);
  void On(const session_event::NoticeChanged& event);
  void On(const session_event::TimerFired& event);
  void On(session_event::InRuns& event);
  void On(const session_event::LeaveRequested& event);
  void On(const session_event::StopRequested& event);

  void OnOffer(v1::ServerMessage message);
  bool CheckAccepted(const v1::ServerMessage& message);
  void OnRegistered(v1::ServerMessage message);
  void OnNotice(std::string text);
  void OnCoordinatorNotice(const v1::ServerMessage& message);
  void OnGoodbye(const std::string& run, const v1::Goodbye& goodbye);
  void OnRunMessage(v1::ServerMessage message);

  void Poll();
  void PollOffer();
  absl::Time GiveUpTime() const;

  v1::Register Registration() const;
  void Dial();
  void Disconnect(absl::string_view why, bool try_next_server = true);
  void DisconnectFromOtherRun(const std::string& run);
  // With an error, the device has reached no coordinator.
  void GoAway(absl::string_view why, const absl::Status& error = {});
  void Refuse(const v1::ServerMessage& message, const absl::Status& error);
  void Leave(absl::string_view reason, const absl::Status& status);
  void LeaveIfError(const absl::Status& status);
  void Exit(absl::Status status);

  const SessionMachineOptions options_;
  session_internal::StepContext step_;
  session_internal::JoinRequest request_;
  session_internal::CheckIn check_in_;
  bool fetches_model_ = false;  // It has received a Notice.finished_fleet.
  session_internal::JoinedRun run_;
  session_internal::CoordinatorLink link_;
  session_internal::RunOffer offer_;
  session_internal::SurveyResponder survey_;
  session_internal::TaskRunner tasks_;
  session_internal::PeerRelay peer_;
  session_internal::WaitReporter reporter_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_MACHINE_SESSION_MACHINE_H_

// Logs what a session is waiting for, so that it never waits silently.
#ifndef PARLEY_CLIENT_SESSION_MACHINE_WAIT_REPORTER_H_
#define PARLEY_CLIENT_SESSION_MACHINE_WAIT_REPORTER_H_

#include <cstdint>
#include <string>
#include <tuple>
#include <variant>

#include "client/session/machine/peer_relay.h"
#include "client/session/machine/survey_responder.h"
#include "client/session/machine/task_runner.h"
#include "client/session/session_board.h"

namespace parley::session_internal {

// Only reads the other parts. It is silent while the session is leaving, and
// while it merely waits for a further run beside the client's other sessions.
class WaitReporter {
 public:
  struct Parts {
    const JoinRequest* request;
    const JoinedRun* run;
    const CoordinatorLink* link;
    const RunOffer* offer;
    const SurveyResponder* survey;
    const TaskRunner* tasks;
    const PeerRelay* peer;
  };

  // `interval` may be infinite.
  WaitReporter(StepContext* step, Parts parts, absl::Duration interval)
      : step_(step), parts_(parts), interval_(interval) {}

  // Logs the current wait at once.
  void Report();
  // Logs a wait after each `interval`. If the client has no work and no news,
  // it logs ever more rarely after a minute, and not at all while it merely
  // waits for a run. Call it last in each step.
  void Poll();
  absl::Time wake_at() const { return next_report_; }

  SessionStatus Status() const;

 private:
  // A new wait begins whenever one of these changes.
  using Wait = std::tuple<LinkState, JoinedRun::TrainerState, uint64_t,
                          std::variant<TaskRunner::Stage, PeerRelay::Stage>>;

  Wait CurrentWait() const;
  bool IsSpareSession() const;
  bool StaysQuiet() const;
  std::string Describe() const;

  StepContext* const step_;
  const Parts parts_;
  const absl::Duration interval_;
  Wait wait_;
  absl::Time since_;
  std::string notice_;     // As of the last step.
  absl::Time changed_at_;  // Of the wait or the notice.
  absl::Time reported_at_ = absl::InfinitePast();
  absl::Time next_report_ = absl::InfiniteFuture();
};

}  // namespace parley::session_internal

#endif  // PARLEY_CLIENT_SESSION_MACHINE_WAIT_REPORTER_H_

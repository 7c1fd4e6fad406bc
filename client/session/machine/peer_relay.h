// A session's part in a gossip run: relays the membership to the client's peer,
// and the peer's reports to the coordinator.
#ifndef PARLEY_CLIENT_SESSION_MACHINE_PEER_RELAY_H_
#define PARLEY_CLIENT_SESSION_MACHINE_PEER_RELAY_H_

#include <cstdint>
#include <optional>
#include <string>

#include "client/session/machine/coordinator_link.h"
#include "client/session/machine/join_request.h"
#include "client/session/machine/peer_outbox.h"

namespace parley::session_internal {

// Stays in kNone unless the run is a gossip run. A peer that has started keeps
// running without a coordinator, and its reports are kept until one takes them.
class PeerRelay {
 public:
  // A peer that has done all its rounds waits this long for a coordinator to
  // take its reports.
  static constexpr absl::Duration kFinalReportTimeout = absl::Seconds(15);
  // It waits longer if the coordinator cannot finish the run without its model.
  static constexpr absl::Duration kResultTimeout = absl::Minutes(10);

  enum class Stage {
    kNone,
    kOpening,  // The driver is opening the peer's port.
    kWaiting,  // The peer waits for a membership that includes it.
    kRunning,
    kLeaving,  // The peer is handing over to the others.
    kDone,
  };
  // The arguments with which the session must leave its run.
  struct Departure {
    std::string reason;
    absl::Status status;
  };

  PeerRelay(StepContext* step, const JoinedRun* run, CoordinatorLink* link,
            JoinRequest* request)
      : step_(step), run_(run), link_(link), request_(request) {}

  // Opens the port, announces the peer or starts it, whichever is next.
  void OnTrainerReady();
  // Announces the peer. Returns the error if its port could not be opened.
  absl::Status OnListens(const session_event::PeerListens& event);
  // Starts, updates or stops the peer, as the membership requires.
  void OnMembership(v1::Membership membership);
  // Keeps a peer that has not started from starting before the next membership.
  void ForgetMembership() { membership_.Clear(); }
  // Forgets the membership, and resends the reports that were not taken.
  void OnJoined();

  void OnReported(v1::PeerReport report);
  void OnReportsTaken(int64_t round) { outbox_.Taken(round, step_->now()); }
  void OnStatusChanged(v1::PeerStatus status);
  // Adds the peer's checkpoints to a Register that announces the peer.
  void AddStatus(v1::Register& message) const;
  void OnVerdict(const v1::PeerVerdict& verdict);
  void OnResultRequest(const v1::ResultRequest& request);
  void OnResultRead(v1::ResultPiece piece);
  // Asks the peer to hand over. Returns false if it is not in kRunning.
  bool StartHandover(const std::string& reason);
  // Returns a Departure if the peer has handed over or failed.
  std::optional<Departure> OnEnded(session_event::PeerEnded event);

  // Sends the reports that are due. Call it in every step in kJoined.
  void Poll();
  absl::Time wake_at() const;
  // Returns when a session that is offline and has_started() must give up.
  absl::Time give_up_at() const;
  // Logs the loss of the reports, and returns the session's exit status.
  absl::Status GiveUp();
  // Returns what the peer is doing, or "" in kNone and kWaiting.
  std::string Describe() const;

  Stage stage() const { return stage_; }
  bool has_started() const { return stage_ >= Stage::kRunning; }

 private:
  void Announce();
  void MaybeStart();
  void Stop();
  v1::PeerStatus Status() const;

  StepContext* const step_;
  const JoinedRun* const run_;
  CoordinatorLink* const link_;
  JoinRequest* const request_;

  Stage stage_ = Stage::kNone;
  v1::Membership membership_;  // The one to start with; unused afterwards.
  int64_t since_ = 0;          // The epoch that admitted this peer.
  PeerOutbox outbox_;
  int64_t epoch_ = 0;  // The latest that the running peer has been given.
  v1::PeerStatus status_;
  bool status_due_ = false;  // The coordinator has an older one.
  absl::Time status_at_ =
      absl::InfinitePast();  // The earliest time to send it.
  std::string leave_reason_;
  absl::Time done_at_;
  bool averaged_ = false;  // The peer has the average of all peers' models.
};

}  // namespace parley::session_internal

#endif  // PARLEY_CLIENT_SESSION_MACHINE_PEER_RELAY_H_

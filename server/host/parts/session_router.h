// Decides which run each client's session belongs to.
#ifndef PARLEY_SERVER_HOST_PARTS_SESSION_ROUTER_H_
#define PARLEY_SERVER_HOST_PARTS_SESSION_ROUTER_H_

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "server/host/parts/host_options.h"
#include "server/host/parts/lobby.h"
#include "server/host/parts/run_table.h"

namespace parley {

// With a queue, a session waits in the lobby until there is a run for it: the
// one that its Register names, or else the oldest active run that accepts the
// client and is not among its except_runs. Without a queue, all sessions belong
// to the only run from the start.
//
// Not thread-safe: the host's mutex guards it. It therefore calls no client's
// sink, but adds its messages to `out`. The options and the table are borrowed.
class SessionRouter {
 public:
  struct Callbacks {
    // Called on a driver's sequence, without the mutex. Must call Release.
    std::function<void(SessionId, const Guest* back)> on_closed_by_run;
    // Called with the mutex held. Must have LeaveStuckSurveys called soon.
    std::function<void()> on_joined_stuck_survey;
  };

  SessionRouter(const RunHostOptions* options, const RunTable* runs,
                Callbacks callbacks);

  // The events of sessions. The result of Receive and Release is false if the
  // lobby was not involved, so that `out` and NextTimer have not changed.
  SessionId Open(PeerIdentity peer, std::shared_ptr<SessionSink> sink,
                 Answers* out);
  bool Receive(SessionId id, v1::ClientMessage message, Answers* out);
  void Close(SessionId id, const absl::Status& why);
  // The run has closed the session. If `back` is not null, it waits again.
  bool Release(SessionId id, const Guest* back, Answers* out);
  // Tells all clients to reconnect later.
  void CloseAll(const std::string& reason, Answers* out);
  absl::Time NextTimer() const { return lobby_.NextTimer(); }
  void OnTimer(Answers* out);

  // The events of runs, each reported after the run's record has changed.
  void OnRunActive(HostedRun& run, Answers* out);
  void OnRunStatus(HostedRun& run, int32_t clients_before);
  void OnDriverReplaced(const HostedRun& run);
  void OnRunEnded(const HostedRun& run, Answers* out);

  // A client has only one session for runs that it has not joined. This makes
  // those in a stuck survey reconnect if another run can use them.
  void LeaveStuckSurveys(Answers* out);
  // Returns the registrations that such a run would accept, from all sessions.
  std::vector<const v1::Register*> Eligible(const v1::Cohort& cohort,
                                            const std::string& dataset) const;
  // Returns the number of connected clients that such a run would accept.
  // With `trains`, those that only evaluate do not count.
  int32_t CountEligible(const v1::Cohort& cohort, const std::string& dataset,
                        bool trains = false) const;

 private:
  struct Route {
    RunPtr run;
    SessionId id = 0;  // The session's id at the run's driver.
    Guest guest;
  };
  // The clients that a run does not accept, and that its driver knows of.
  struct Misfits {
    std::set<std::string> names;
    // A client with the run's data set was connected at the last check. Until
    // it has joined, the misfits must not make the run look blocked.
    bool has_offer = false;
  };

  // Takes a guest from the lobby, unless it has to wait. Returns whether it
  // did.
  bool Place(SessionId id, Answers* out);
  void PlaceAll(Answers* out);
  void Enter(SessionId id, Guest guest, const RunPtr& run);
  // Tells a guest in the lobby what it is waiting for.
  void SendNotice(SessionId id, Answers* out) const;
  // Offers the model of the last run that has finished and that asked for the
  // guest, if that was a fleet's run.
  void OfferLatestModel(const Guest& guest, Answers* out) const;
  // Returns the run for a guest that names none, or null.
  RunPtr RunFor(const Guest& guest);
  // Returns whether the run accepts the guest. If it does not, its driver may
  // be told, so that a run without clients does not hold up the queue.
  bool Screen(HostedRun& run, const Guest& guest);
  void ScreenLobby(HostedRun& run);
  // If the run names a data set, tells its driver who offers other ones.
  void NoteOffers(HostedRun& run);
  // Returns whether enough of the connected clients would take part in the run,
  // which may be stuck only because they are waiting in another one.
  bool CouldGather(const HostedRun& run) const;

  const RunHostOptions* const options_;
  const RunTable* const runs_;
  const Callbacks callbacks_;
  SessionId last_session_ = 0;
  Lobby lobby_;
  std::map<SessionId, Route> routes_;
  std::map<std::string, Misfits> misfits_;  // By run, until it has ended.
};

}  // namespace parley

#endif  // PARLEY_SERVER_HOST_PARTS_SESSION_ROUTER_H_

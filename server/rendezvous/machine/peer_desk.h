// Admits clients to a gossip run, and notices when they leave or are lost.
#ifndef PARLEY_SERVER_RENDEZVOUS_MACHINE_PEER_DESK_H_
#define PARLEY_SERVER_RENDEZVOUS_MACHINE_PEER_DESK_H_

#include <map>
#include <set>
#include <string>
#include <utility>

#include "server/rendezvous/machine/membership_publisher.h"
#include "server/rendezvous/machine/run_state.h"

namespace parley::rendezvous_parts {

// Enters what it learns into the peer table. It does not decide who is a
// member.
class PeerDesk {
 public:
  PeerDesk(RunState* state, MembershipPublisher* publisher)
      : state_(*state), publisher_(*publisher) {}

  void OnRegister(SessionId id, Session& session, const v1::Register& request,
                  bool may_defer = true);
  void OnLeave(SessionId id, const std::string& name, const v1::Leave& leave);
  // These two watch whether the loop of a site still makes steps.
  void OnLoopHeartbeat(const Client& client, const v1::Heartbeat& heartbeat);
  void OnReported(const std::string& name);
  void Lose(const std::string& name, const std::string& reason);

  // Answers the deferred registrations once it can, and that of `hurried`.
  void AnswerSurplus(SessionId hurried = 0);
  // Loses the peers whose lease has expired, or that have not returned to a
  // restarted coordinator.
  void Expire();
  // Updates which peers are connected, and which have declined the run.
  void UpdateConnections();
  absl::Time wake_at() const;

 private:
  absl::Status CheckRoomFor(const std::string& name) const;
  void NoteOwnCheckpoint(const v1::Register& request);

  RunState& state_;
  MembershipPublisher& publisher_;
  // The registrations that came when all places were taken, each with the time
  // of its next notice.
  std::map<SessionId, std::pair<v1::Register, absl::Time>> deferred_;
  std::set<std::string> declined_;  // They have left on purpose.
  // They have left with an error while training, so a restart may help.
  std::set<std::string> failed_;
  std::set<std::string> stalled_;  // They count as lost, but are connected.
  // The members of a resumed run that are not back by then are lost.
  absl::Time back_by_ = absl::InfinitePast();
};

}  // namespace parley::rendezvous_parts

#endif  // PARLEY_SERVER_RENDEZVOUS_MACHINE_PEER_DESK_H_

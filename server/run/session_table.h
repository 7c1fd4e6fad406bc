// The open sessions, with their rate limits and registration timeouts.
#ifndef PARLEY_SERVER_RUN_SESSION_TABLE_H_
#define PARLEY_SERVER_RUN_SESSION_TABLE_H_

#include <deque>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/run/coordinator.h"

namespace parley {

struct Session {
  PeerIdentity peer;
  std::string client;  // empty before Register
  // The client's incarnation, if it has received an offer; otherwise 0.
  uint64_t offered_to = 0;
  int strikes = 0;
  absl::Time register_by;
  bool wants_final_model = false;  // Set only for a device that has checked in.

  // A token bucket: the messages that it may send, as of `budget_at`.
  double budget = 0;
  absl::Time budget_at;
};

// Not thread-safe.
class SessionTable {
 public:
  // Beyond this many unregistered sessions the oldest is closed, so that idle
  // connections cannot lock out a client that registers promptly.
  static constexpr int kMaxUnregistered = 1000;

  // A session may send kBurst messages at once, and kPace per second in
  // addition to its heartbeats and kMessagesATask for each task.
  static constexpr double kBurst = 200;
  static constexpr double kPace = 20;
  static constexpr double kMessagesATask = 4;

  // A session times out if it does not register within `patience`.
  SessionTable(absl::Duration patience, absl::Duration heartbeat)
      : patience_(patience),
        pace_(kPace + 2 / absl::ToDoubleSeconds(heartbeat)) {}

  // Adds a session. Returns one that the caller must end to make room, if any.
  std::optional<SessionId> Open(SessionId id, PeerIdentity peer,
                                absl::Time now);
  // The reasons for ending that session, and one that exceeds its rate limit.
  static absl::Status CrowdedOut();
  absl::Status TooFast() const;
  // Returns null if there is no such session.
  Session* Find(SessionId id);
  void Register(Session& session, const std::string& client);
  // Restarts the time in which the session must register.
  void Extend(SessionId id, absl::Time now);
  void Erase(SessionId id);
  void Clear();
  const std::map<SessionId, Session>& all() const { return sessions_; }

  // Returns the next session that has timed out, which the caller must end.
  std::optional<SessionId> NextSilent(absl::Time now);
  // Returns a time no later than the next timeout.
  absl::Time NextTimer() const;

  // Counts a message. Returns false if it exceeds the rate limit.
  bool Spend(Session& session, absl::Time now) const;
  // Raises the session's budget for the responses to a task.
  void PayForTask(SessionId id);

 private:
  const absl::Duration patience_;
  const double pace_;  // Messages per second.
  std::map<SessionId, Session> sessions_;
  std::deque<std::pair<absl::Time, SessionId>> unregistered_;  // By timeout.
  int unregistered_count_ = 0;  // Those that still have not registered.
};

}  // namespace parley

#endif  // PARLEY_SERVER_RUN_SESSION_TABLE_H_

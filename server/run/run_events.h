// What the machine of every kind of run hears and wants done. Sessions are
// numbers here.
#ifndef PARLEY_SERVER_RUN_RUN_EVENTS_H_
#define PARLEY_SERVER_RUN_RUN_EVENTS_H_

#include <string>
#include <variant>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "common/base/log.h"
#include "parley/v1/admin.pb.h"
#include "parley/v1/coordinator.pb.h"
#include "parley/v1/journal.pb.h"
#include "server/run/coordinator.h"

namespace parley {
namespace event {

struct SessionOpened {
  SessionId session;
  PeerIdentity peer;
};
struct MessageReceived {
  SessionId session;
  v1::ClientMessage message;
};
struct SessionClosed {
  SessionId session;
  absl::Status why;
};
struct TimerFired {};
// A client is there that the run does not ask for, and that was not let in.
struct MisfitNoted {
  std::string client;
  std::string reason;
  v1::Cause::Code cause = v1::Cause::OTHER;
};
struct StopRequested {
  std::string reason;
  v1::RunState state = v1::STOPPED;  // or FAILED: the driver cannot go on
  bool resumes = false;  // later, by another coordinator: clients come back
};

// All files of a run that has ended are there, or could not be written: how it
// is told to have ended.
struct RunWritten {
  v1::RunState state;
  v1::Cause::Code cause = v1::Cause::OTHER;
  std::string model_warnings = {};  // As ModelWarnings.
};

}  // namespace event

using RunEvent =
    std::variant<event::SessionOpened, event::MessageReceived,
                 event::SessionClosed, event::TimerFired, event::MisfitNoted,
                 event::StopRequested, event::RunWritten>;

namespace effect {

struct Send {
  SessionId session;
  v1::ServerMessage message;
  bool ahead = false;  // of another to the same session, in the same step
  SharedChunks chunks = nullptr;  // goes with them; put in by the driver
};
struct EndSession {
  SessionId session;
  absl::Status why;
};
// Into the journal, before anything that follows it: all records but RunOpened
// and RunEnded, which are the driver's.
struct Record {
  v1::JournalRecord record;
};
// Replaces the timer set before; InfiniteFuture: none. A timer that fires is
// gone.
struct SetTimer {
  absl::Time when;
};
struct StatusChanged {
  v1::RunStatus status;  // without seconds, eta and folder: the driver's
};
struct Say {
  LogLevel level;
  std::string text;
};
// The run is over, and no client is waited for any more that is to hear of it.
struct Dismissed {};
// After the effects before it. The run has failed all the same where its last
// files cannot be written. Answered by event::RunWritten: only then sessions
// are told, for a coordinator that dies in between needs its clients again.
struct EndRun {
  v1::RunState state;
  std::string reason;
  v1::Cause::Code cause = v1::Cause::OTHER;  // If the run has failed.
};

}  // namespace effect
}  // namespace parley

#endif  // PARLEY_SERVER_RUN_RUN_EVENTS_H_

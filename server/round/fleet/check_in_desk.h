// Receives the devices of a run with cohort.check_in_seconds, registers those
// that a round needs, and tells all others when to return.
#ifndef PARLEY_SERVER_ROUND_FLEET_CHECK_IN_DESK_H_
#define PARLEY_SERVER_ROUND_FLEET_CHECK_IN_DESK_H_

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "common/base/random.h"
#include "parley/v1/coordinator.pb.h"
#include "server/round/fleet/return_schedule.h"
#include "server/round/fleet/waiting_room.h"
#include "server/round/round_context.h"
#include "server/round/round_flow.h"
#include "server/run/reception.h"

namespace parley {

// A device is registered only from its selection to the end of its round, so
// the round programs see it as any other client. A pure part of the round
// machine; not thread-safe.
class CheckInDesk {
 public:
  // How the machine adds a client to the run, and removes one.
  struct Host {
    std::function<void(SessionId, Session&, const v1::Register&)> admit;
    std::function<void(const std::string& name)> remove;
    // Removes a client that may have an open task.
    std::function<void(const std::string& name, absl::string_view reason)>
        expel;
  };

  // Borrows the pointers. `context` must have a fleet.
  CheckInDesk(RoundContext* context, Reception* reception,
              const RoundFlow* flow, Host host);

  // Returns false if the registration is for the machine to handle: it is not a
  // device's, is invalid, or resumes a round.
  bool CheckIn(SessionId id, Session& session, const v1::Register& hello);

  // Call it if a session closes or sends a message, which ends a device's wait.
  // Returns whether the session was waiting.
  bool EndWait(SessionId id);

  // Call it with each message of a registered device, before handling it.
  void OnMessage(const Client& device, const v1::ClientMessage& message);

  // Sends away the devices that keep failing, so that others replace them. Call
  // it before the flow advances.
  void DismissFailing();

  void OnCheckpointed(int64_t round) { checkpointed_ = round; }

  // Releases the devices of finished rounds, and selects those of the next.
  // Returns false if the next round must not begin yet.
  bool PrepareRound();

  // Replaces the devices that have dropped out of the open phase, and repeats
  // the notices to those that wait. Call it after every event. Returns whether
  // it has selected a device.
  bool Poll();
  absl::Time NextTimer() const { return notice_at_; }

 private:
  void Release();
  bool IsAtWork(const Client& client) const;
  void Select(int64_t count);
  bool Admit(const WaitingRoom::Device& device);
  void MarkUnfit(const std::string& name);
  void CheckForTwin(const v1::Register& hello, const Session& session);
  const char* RefusalOf(const v1::Register& hello) const;
  void Dismiss(SessionId id, absl::string_view reason, absl::Duration absence);
  void SendNotice(SessionId id);

  RoundContext& context_;
  Fleet& fleet_;
  Reception& reception_;
  const RoundFlow& flow_;
  const Host host_;
  const int32_t cohort_;
  Rng draw_;
  WaitingRoom room_;
  ReturnSchedule schedule_;
  // The devices that may register at once, each with its round.
  std::map<std::string, int64_t> selected_;
  std::set<std::string> silent_;  // Those of them that have sent no answer.
  std::set<std::string> twins_;   // The names that have been reported.
  int64_t round_;  // The devices of earlier rounds have been released.
  int64_t checkpointed_;
  double rounding_ = 0.5;  // Of the devices' share of this round's cohort.
  absl::Time notice_at_ = absl::InfiniteFuture();
  bool warned_of_size_ = false;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_FLEET_CHECK_IN_DESK_H_

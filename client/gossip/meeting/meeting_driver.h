// Drives a MeetingMachine: owns its links, its timer and the models in transit.
#ifndef PARLEY_CLIENT_GOSSIP_MEETING_MEETING_DRIVER_H_
#define PARLEY_CLIENT_GOSSIP_MEETING_MEETING_DRIVER_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "client/gossip/link_events.h"
#include "client/gossip/meeting/meeting_machine.h"
#include "client/gossip/peer_link.h"
#include "common/base/clock.h"
#include "common/base/executor.h"
#include "common/base/log_budget.h"
#include "common/base/mutex.h"
#include "common/base/wake_timer.h"
#include "common/files/peer_models.h"
#include "common/model/parameters.h"
#include "common/report/round_report.h"

namespace parley {

// Thread-safe, but Attend and Pass must not overlap. Do not destroy it during a
// call or on `control`.
class MeetingDriver final : public PeerAcceptor {
 public:
  // Borrows all three.
  MeetingDriver(MeetingMachine::Options options, PeerTransport* transport,
                Clock* clock, Executor* control);
  ~MeetingDriver() override;

  // Must stop once `keep_going` returns false. Errors are sent to the guests.
  using Measuring = absl::FunctionRef<absl::Status(
      const std::vector<NamedModel>&, const std::function<bool()>& keep_going)>;
  // Blocks until the peer may continue; on the host, it calls `measure`.
  // Without arrived.has_model, `model` only gives the models' type and length.
  void Attend(meeting::Arrived arrived, ParameterVector model,
              Measuring measure);
  void Pass(int64_t round) { Post(meeting::Passed{round}); }
  void End() { Post(meeting::Ended{}); }

  // Accepts links that have origin.brings_model.
  PeerLinkListener* Accept(PeerOrigin origin,
                           std::unique_ptr<PeerLink> link) override;

 private:
  using Connection = LinkEvents<MeetingDriver>;
  friend Connection;
  // Shared with transfers and a measurement, which may outlast the meeting.
  using Models = std::map<std::string, std::shared_ptr<ParameterVector>>;
  struct Job {
    Models held;
    std::vector<NamedModel> peers;
  };

  void Post(meeting::Event event);
  // On the sequence.
  void Handle(const meeting::Event& event);
  void Wake();
  void Perform(const meeting::DialHost& e);
  void Perform(const meeting::SendModel& e);
  void Perform(const meeting::ReceiveModel& e);
  void Perform(const meeting::Measure& e);
  void Perform(const meeting::GoOn&);
  void Perform(const gossip_effect::Send& e);
  void Perform(const gossip_effect::HangUp& e);
  void Perform(const gossip_effect::Say& e);

  const std::string name_;
  PeerTransport* const transport_;
  Clock* const clock_;
  std::atomic<uint64_t> accepted_ = 0;  // the last such link

  // Shared by the sequence and Attend.
  Mutex mu_;
  CondVar changed_;
  bool attending_ GUARDED_BY(mu_) = false;
  std::optional<Job> job_ GUARDED_BY(mu_);

  // Used only on the sequence.
  MeetingMachine machine_;
  std::map<uint64_t, std::unique_ptr<Connection>> links_;
  Models models_;  // by peer
  bool closed_ = false;
  LogBudget log_budget_;
  WakeTimer timer_;

  Sequence sequence_;  // last, so that it is destroyed first
};

}  // namespace parley

#endif  // PARLEY_CLIENT_GOSSIP_MEETING_MEETING_DRIVER_H_

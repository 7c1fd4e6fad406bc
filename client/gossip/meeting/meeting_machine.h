// Measures the peers' models together. After a measured round, each peer (a
// guest) sends its model to the first peer (the host) and waits for the
// measurement. All peers wait, so no edge times out. Meetings use their own
// links (common/wire/FORMAT.md), independently of gossip.
//
// A peer always continues within Options::longest. This is a pure state
// machine: no I/O, threads, clock or model parameters.
#ifndef PARLEY_CLIENT_GOSSIP_MEETING_MEETING_MACHINE_H_
#define PARLEY_CLIENT_GOSSIP_MEETING_MEETING_MACHINE_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "client/gossip/gossip_events.h"
#include "client/gossip/round_watcher.h"
#include "parley/v1/peer.pb.h"

namespace parley {

namespace meeting {

// Events other than those of links. Arrived and Passed never occur between an
// Arrived and its GoOn.
struct Arrived {  // at the end of a round that is measured
  EndedRound ended;
  bool has_model = true;  // a peer that joins late may have none yet
};
struct Passed {  // at the end of a round that is not measured
  int64_t round;
};
struct Ended {};   // there are no further meetings
struct Measured {  // answers Measure
  absl::Status status;
};
struct Woken {
  uint64_t chunks = 0;  // total transferred on all open links
};
using Event = std::variant<Arrived, Passed, Ended, Measured, Woken,
                           gossip_event::Accepted, gossip_event::Received,
                           gossip_event::PayloadEnded, gossip_event::Closed>;

// Effects.
struct DialHost {
  uint64_t link;  // odd
  std::string address;
};
struct SendModel {
  uint64_t link;
};
struct ReceiveModel {
  uint64_t link;
  std::string peer;
};
struct Measure {  // the received models of these peers
  std::vector<std::string> peers;
};
struct GoOn {};  // answers Arrived; cancels a Measure
using Effect = std::variant<DialHost, SendModel, ReceiveModel, Measure, GoOn,
                            gossip_effect::Send, gossip_effect::HangUp,
                            gossip_effect::Say>;

}  // namespace meeting

// Single-threaded.
class MeetingMachine {
 public:
  static constexpr absl::Duration kDialAgainAfter = absl::Milliseconds(200);

  struct Options {
    v1::PeerHello hello;  // of this peer
    // How long to wait for a silent host or guest. A peer that has timed out is
    // not awaited again until it responds.
    absl::Duration patience;
    absl::Duration longest;  // from Arrived to GoOn
  };
  explicit MeetingMachine(Options options);

  // Returns the effects to perform, in order. `now` must not decrease.
  std::vector<meeting::Effect> Step(const meeting::Event& event,
                                    absl::Time now);
  // Returns when Woken is next due. Earlier wake-ups are harmless.
  absl::Time wake_at() const;

 private:
  enum class Phase {
    kAway,
    kDialling,  // a guest, until the host answers
    kInLine,    // until the host has room for its model
    kWaiting,
    kGathering,  // the host
    kMeasuring
  };
  struct Guest {
    std::string certificate_name;
    std::string name = {};  // empty before its hello
    int64_t round = 0;
    bool invited = false;  // to send its model
  };

  void On(const meeting::Arrived& event);
  void On(const meeting::Passed& event);
  void On(const meeting::Ended&);
  void On(const meeting::Measured& event);
  void On(const meeting::Woken& event);
  void On(const gossip_event::Accepted& event);
  void On(const gossip_event::Received& event);
  void On(const gossip_event::PayloadEnded& event);
  void On(const gossip_event::Closed& event);

  // As a guest.
  void Dial();
  void HearHost(const v1::PeerMessage& message);
  // As the host.
  void Greet(uint64_t link, const v1::PeerHello& hello);
  void Gather();
  void BeginMeasuring();
  // An empty reason means that the round was measured.
  void Dismiss(uint64_t link, const std::string& reason);
  void DismissUpTo(int64_t round, const std::string& reason);

  // An empty reason means that the round was measured.
  void Finish(const std::string& reason);
  bool IsOfThisRun(const v1::PeerHello& hello) const;
  void SendHello(uint64_t link);
  void Warn(const std::string& text);
  const std::string& host() const { return at_.ended.names.front(); }

  const Options options_;
  absl::Time now_;
  std::vector<meeting::Effect> effects_;  // of this step

  Phase phase_ = Phase::kAway;
  int64_t past_ = 0;              // no round up to this one is hosted any more
  std::set<std::string> missed_;  // peers that have timed out
  // State of the current meeting.
  meeting::Arrived at_;
  absl::Time began_, moved_;

  uint64_t link_ = 0;  // to the host; 0: none
  uint64_t last_link_ = 1;
  absl::Time dial_at_;

  std::map<uint64_t, Guest> guests_;  // by link; of later rounds, too
  std::set<std::string> uninvited_;   // peers of the round
  std::set<std::string> awaited_;
  std::set<std::string> whole_;
  uint64_t chunks_ = 0;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_GOSSIP_MEETING_MEETING_MACHINE_H_

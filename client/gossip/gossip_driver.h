// Runs a peer: trains, and mixes its model with its neighbours' in each round.
// Drives a GossipMachine; with ad_psgd, a PairwiseMachine does all but the
// final average.
#ifndef PARLEY_CLIENT_GOSSIP_GOSSIP_DRIVER_H_
#define PARLEY_CLIENT_GOSSIP_GOSSIP_DRIVER_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "client/gossip/algorithms/algorithm.h"
#include "client/gossip/checkpoints/checkpoint_store.h"
#include "client/gossip/edge_plan.h"
#include "client/gossip/machine/gossip_machine.h"
#include "client/gossip/pairwise/pairwise_machine.h"
#include "client/gossip/peer_link.h"
#include "client/gossip/peer_state.h"
#include "client/gossip/round_watcher.h"
#include "client/gossip/shared_strings.h"
#include "client/sdk/trainer.h"
#include "common/base/clock.h"
#include "common/base/executor.h"
#include "common/base/log.h"
#include "common/model/parameters.h"

namespace parley {

// A peer's report of a completed round. Rounds after the last one are attempts
// at the final exact average and have no training.
struct GossipRound {
  int64_t round = 0;
  TrainResult trained;
  int used_edges = 0;
  int lost_edges = 0;
  uint64_t bytes_sent = 0;            // of payloads that were started
  uint64_t bytes_received = 0;        // of complete payloads
  std::map<int, uint64_t> sent = {};  // of bytes_sent, by receiver
  // PeerState::neighbour_distance, or 0 if that is not finite.
  double neighbour_distance = 0;
  absl::Duration elapsed;                // of the round
  AverageDirectionReport measured = {};  // by RoundWatcher::AfterRound
  bool evaluation_follows = false;       // on_evaluation is called next.
  uint64_t fingerprint = 0;              // As in PeerReport.
  bool left_out = false;                 // Likewise.
};

struct GossipDriverOptions {
  // The caller fills in machine.hello. The algorithm may override trains_first,
  // flows and average_every.
  GossipMachineOptions machine;
  AlgorithmOptions algorithm;
  SharedStrings addresses;     // of all peers
  ParameterVector start;       // this peer's initial model
  int64_t graph_epoch = 0;     // of the first schedule
  std::string scratch_folder;  // As for PeerState.
  // The checkpoint in GossipDriverSeams::checkpoints to start from, if any.
  std::optional<v1::PeerCheckpoint> resumes_from;
  // Both run on the node's sequence and must not block. `state` does not change
  // during the call.
  std::function<void(const GossipRound&, const PeerState& state)> on_round;
  // Runs like on_round, with the peers' average after that round, or with null
  // if they have not computed it. Needed if machine.settings ask for either.
  std::function<void(std::shared_ptr<const ParameterVector>)> on_evaluation;
  // Runs like on_round. Needed if machine.hello has a resume_point.
  std::function<void(const v1::PeerHello&)> on_met;
  // Runs like on_round, if the unreachable neighbours change. May be null.
  std::function<void(const gossip_effect::Unreachable&)> on_unreachable;
  // Runs like on_round, with whether a checkpoint was saved. May be null.
  std::function<void(bool)> on_saved;
  std::function<void(LogLevel, absl::string_view)> log;  // null: Log()
};

// A node's dependencies. All but the plan are borrowed and must outlive it.
struct GossipDriverSeams {
  PeerTransport* transport = nullptr;
  Clock* clock = nullptr;
  // Runs short closures that decide and send. Post must not run them inline.
  Executor* control = nullptr;
  // Runs long closures that train, mix and sync files, three at a time.
  Executor* work = nullptr;
  std::shared_ptr<EdgePlan> plan;  // of the first epoch; used on `control`
  Trainer* trainer = nullptr;
  RoundWatcher* watcher = nullptr;         // may be null
  CheckpointStore* checkpoints = nullptr;  // may be null
  // Returns for how long the transport has been waiting for its relay. That
  // time does not count towards timeouts. It may be null.
  std::function<absl::Duration()> outage = nullptr;
};

// Create the driver, pass it to the transport that accepts links, Start it, and
// destroy it after `done`. Start, Stop, Leave and Accept are thread-safe.
class GossipDriver final : public PeerAcceptor {
 public:
  // Returns InvalidArgument if the algorithm does not support the schedule or a
  // late join, or if the peer counts disagree. Passes on the errors of
  // CheckpointStore::Load.
  static absl::StatusOr<std::unique_ptr<GossipDriver>> Create(
      GossipDriverOptions options, GossipDriverSeams seams);
  // Stops a running driver and waits for it. On a single-threaded executor,
  // destroy it only after `done`.
  ~GossipDriver() override;

  // `done` is called once, on the control executor, when all work has ended:
  // with OK after all rounds, Stop or Leave; Internal if the model diverged;
  // FailedPrecondition if an epoch omits this peer or all neighbours refuse it
  // permanently; or else the trainer's error.
  using Done = absl::AnyInvocable<void(absl::Status) &&>;
  void Start(Done done);
  // `restarts` is as in gossip_event::StopRequested.
  void Stop(std::string reason, bool restarts = false);
  // Leaves gracefully: completes the current round and any averages, then hands
  // over its mass in one more round if edges are flows. `done` gets OK and
  // left() is true; state() keeps what could not be handed over. Acts as Stop
  // before the run starts, or if called again.
  void Leave(std::string reason);
  // Applies `membership` from its first round, or from the next one if that has
  // passed. With ad_psgd it only affects the final average. Thread-safe.
  void ChangeMembership(GossipMembership membership);

  // Makes `round` the last one before the average, or the current round if
  // `round` has passed or the algorithm is ad_psgd. Thread-safe.
  void EndAfter(int64_t round);
  // These pass on what the coordinator says. Thread-safe.
  void Judge(gossip_event::Judged verdict);
  void SetMinimum(gossip_event::MinimumChanged minimum);
  // Returns whether the peer was computing at the previous call, or had moved
  // data since the one before. Thread-safe.
  bool HasWorked();

  PeerLinkListener* Accept(PeerOrigin origin,
                           std::unique_ptr<PeerLink> link) override;

  // Read these only on the node's sequence, in on_round, or after `done`.
  const PeerState& state() const;
  const GossipMachine& machine() const;
  // Returns what the peers' training tasks have in common by now.
  const CommonValues& common() const;
  bool left() const;  // after Leave, before the last round
  // Null unless the algorithm is ad_psgd.
  const PairwiseMachine* pairwise() const;

 private:
  class Impl;
  explicit GossipDriver(std::unique_ptr<Impl> impl);
  const std::unique_ptr<Impl> impl_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_GOSSIP_GOSSIP_DRIVER_H_

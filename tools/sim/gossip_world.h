// All peers of a gossip run in one process and in virtual time, by the same
// machine and driver as between processes.
#ifndef PARLEY_TOOLS_SIM_GOSSIP_WORLD_H_
#define PARLEY_TOOLS_SIM_GOSSIP_WORLD_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/gossip/gossip_driver.h"
#include "client/sdk/trainer.h"
#include "common/base/executor.h"
#include "common/topology/schedule.h"
#include "tools/sim/in_process_peers.h"
#include "tools/sim/world.h"

namespace parley {

struct GossipWorldOptions {
  std::shared_ptr<const Schedule> schedule;  // shared by all peers
  // How many peers there may be in all, with those that join later; 0: as the
  // schedule has.
  int most_peers = 0;
  AlgorithmOptions algorithm;
  int64_t rounds = 0;
  int64_t average_every = 0;
  bool final_average = true;
  std::shared_ptr<PeerSizes> shared_sizes = nullptr;
  absl::Duration edge_timeout = absl::Seconds(15);
  absl::Duration start_wait = absl::InfiniteDuration();
  absl::Duration epoch_wait = absl::ZeroDuration();
  absl::Duration training_wait = absl::ZeroDuration();
  v1::PeerSettings settings;
  int64_t evaluate_every = 0;
  // Whether a peer supports only the ring for exact averages; null: none does.
  std::function<bool(int peer)> ring_only;
  std::string run = "run";
  uint64_t spec_hash = 0;
  Executor* pool = nullptr;      // does the work; must outlive the world
  PeerFaults* faults = nullptr;  // may be null
  std::function<std::string(int peer)> name;  // null: "peer-" and its number
  std::function<ParameterVector(int peer)> start;
  std::function<absl::StatusOr<std::unique_ptr<Trainer>>(int peer)> trainer;
  // Of virtual time that a local step takes a peer; null: none.
  std::function<absl::Duration(int peer)> step_time;
  // With step_time: what a round's training takes besides its steps, if set.
  std::function<absl::Duration(int peer)> task_time;
  LinkLatency latency;         // null: 100 µs
  double bits_per_second = 0;  // As in PeerNetwork::Options.
  // So long after ChangeMembership a peer hears of it; null: at once.
  std::function<absl::Duration(int peer)> membership_after;
  // On the world's control executor.
  std::function<void(int peer, const GossipRound&, const PeerState&)> on_round;
  // Likewise, as GossipDriverOptions::on_evaluation.
  std::function<void(int peer, std::shared_ptr<const ParameterVector>)>
      on_evaluation;
  std::function<void(int peer, LogLevel, absl::string_view)> log;
  // A run that takes longer, in virtual time, is stuck.
  absl::Duration limit = absl::InfiniteDuration();
};

// Create, perhaps plan faults by timers of world(), Run, and look at the nodes.
class GossipWorld {
 public:
  static absl::StatusOr<std::unique_ptr<GossipWorld>> Create(
      GossipWorldOptions options);
  ~GossipWorld();

  // Until all peers are done. The first error of one that was not killed;
  // DeadlineExceeded: the limit passed; Internal: nothing happens any more.
  absl::Status Run();

  // Within a closure of the world: the peer's process dies.
  void Kill(int peer);
  // Likewise: it leaves in an orderly way.
  void Leave(int peer) { nodes_[peer]->Leave("requested by the simulation"); }
  // Likewise: it hears that all end after that round.
  void EndAfter(int peer, int64_t round) { nodes_[peer]->EndAfter(round); }
  // Likewise: it hears the verdict on that round.
  void Judge(int peer, gossip_event::Judged verdict) {
    nodes_[peer]->Judge(verdict);
  }
  // Likewise: these are the members from a round on, by index. Those that were
  // none so far are started, and join.
  absl::Status ChangeMembership(const std::vector<int>& members, int64_t epoch,
                                int64_t first_round,
                                std::shared_ptr<const Schedule> schedule);
  // Likewise: one that was killed is started again, as another incarnation, in
  // the epoch that the world began with.
  absl::Status Restart(int peer);
  // Likewise: a killed peer may join again, without its state, by
  // ChangeMembership.
  void Forget(int peer);
  // Likewise: Run stops all peers and returns `error`.
  void Fail(const absl::Status& error) { error_.Update(error); }
  bool killed(int peer) const { return killed_[peer]; }
  bool done(int peer) const { return done_[peer]; }

  World& world() { return world_; }
  PeerNetwork& network() { return network_; }
  // Null: it has not joined.
  const GossipDriver* node_or_null(int peer) const {
    return nodes_[peer].get();
  }
  const GossipDriver& node(int peer) const { return *nodes_[peer]; }
  int peers() const { return static_cast<int>(nodes_.size()); }

 private:
  explicit GossipWorld(GossipWorldOptions options);
  GossipMembership MembershipOf(const std::vector<int>& members, int64_t epoch,
                                int64_t first_round,
                                std::shared_ptr<EdgePlan> plan) const;
  // A GossipMembership whose lists all peers share.
  struct Roster {
    explicit Roster(const GossipMembership& membership = {})
        : epoch(membership.epoch),
          first_round(membership.first_round),
          names(membership.names),
          addresses(membership.addresses),
          plan(membership.plan) {}
    int64_t epoch, first_round;
    SharedStrings names, addresses;
    std::shared_ptr<EdgePlan> plan;
  };
  absl::Status AddNode(int peer, int index, const Roster& roster);
  void StartNode(int peer);

  const GossipWorldOptions options_;
  World world_;
  PeerNetwork network_;
  std::vector<std::unique_ptr<Trainer>> trainers_;  // of all nodes ever
  std::vector<std::unique_ptr<GossipDriver>> nodes_;
  std::vector<std::unique_ptr<GossipDriver>> dead_;  // that were started again
  std::vector<bool> killed_;
  std::vector<bool> done_;
  std::vector<uint64_t> incarnations_;
  Roster first_;
  int running_ = 0;
  absl::Status error_;
};

}  // namespace parley

#endif  // PARLEY_TOOLS_SIM_GOSSIP_WORLD_H_

// One peer's side of AD-PSGD (Lian et al. 2018), as a pure state machine with
// the events and effects of GossipMachine. The peer makes its local steps by
// itself, and meanwhile averages its model with one neighbour's at a time. A
// "round" is its own step. The machine keeps the steps, and routes events to:
//
//   PairwiseLinks      the neighbours and the links to them
//   PairwiseCopier     the model for a peer that has lost its own
//   PairwiseExchange   the exchanges
//   PairwisePace       how far the peer may be ahead of its neighbours
//   PairwiseEnd        when the final average begins
#ifndef PARLEY_CLIENT_GOSSIP_PAIRWISE_PAIRWISE_MACHINE_H_
#define PARLEY_CLIENT_GOSSIP_PAIRWISE_PAIRWISE_MACHINE_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "client/gossip/checkpoints/checkpoint_pace.h"
#include "client/gossip/pairwise/pairwise_copier.h"
#include "client/gossip/pairwise/pairwise_end.h"
#include "client/gossip/pairwise/pairwise_exchange.h"
#include "client/gossip/pairwise/pairwise_pace.h"
#include "client/gossip/row_weigher.h"

namespace parley {

// Single-threaded; the driver calls Step from one sequence.
class PairwiseMachine {
 public:
  // The schedule must be symmetric and static. A step's neighbour is drawn from
  // `seed`, the name and the step; `jitter` spreads the redials of many peers.
  PairwiseMachine(GossipMachineOptions options, std::shared_ptr<EdgePlan> plan,
                  uint64_t seed, Rng jitter);

  // Returns the effects to perform, in order. `now` must never go back. After
  // Exit, or once averages() holds, all steps return nothing.
  std::vector<GossipEffect> Step(GossipEvent event, absl::Time now);

  // Returns when TimerFired is due. Early or repeated ones do no harm.
  absl::Time wake_at() const { return wake_at_; }
  // Returns whether a GossipMachine is to compute the final average now, over
  // links of its own and in the latest epoch that this machine has received.
  bool averages() const { return averages_; }
  // Returns whether the peer ends before the others, as it was asked to leave.
  bool left() const { return leaving_.has_value(); }

  int64_t step() const { return step_; }
  // The neighbours with which the current step had an exchange, or lost one.
  int used_edges() const { return static_cast<int>(exchange_.used().size()); }
  int lost_edges() const { return static_cast<int>(exchange_.lost().size()); }
  // The last exchange with `peer` that was committed, and the one in doubt.
  int64_t committed(int peer) const;
  std::optional<int64_t> doubt(int peer) const;

 private:
  enum class Phase {
    kNew,
    kJoining,    // It waits for its links before the first step.
    kSteps,      // It makes its own steps.
    kAnswering,  // It has made them, but others have not.
    kOver
  };

  void On(const gossip_event::Started&);
  void On(const gossip_event::Accepted& event);
  void On(const gossip_event::Received& event);
  void On(const gossip_event::PayloadEnded& event);
  void On(const gossip_event::Closed& event) {
    links_.OnClosed(event.link, event.why.message());
  }
  void On(const gossip_event::Prepared&) { exchange_.OnPrepared(); }
  void On(const gossip_event::Trained& event);
  void On(const gossip_event::Staged&) {
    if (!copier_.OnStaged()) exchange_.OnStaged();
  }
  void On(const gossip_event::Mixed& event);
  void On(const gossip_event::TimerFired& event);
  void On(const gossip_event::MembershipChanged& event) {
    end_.OnMembership(event.membership);
  }
  // The peers have no rounds in common, so each ends with its current step.
  void On(const gossip_event::EndsEarly&) { ends_early_ = true; }
  void On(const gossip_event::Saved& event);
  void On(const gossip_event::Judged&) {}  // No run of pairs is judged.
  void On(const gossip_event::MinimumChanged& event) { minimum_ = event; }
  void On(const gossip_event::LeaveRequested& event);
  void On(const gossip_event::StopRequested& event) { Exit(event.reason); }
  void OnHello(uint64_t link, const v1::PeerHello& hello);
  void OnMessage(int peer, const v1::PeerMessage& message);

  absl::Time BeginsBy() const;
  void AdvanceJoining();
  void AdvanceSteps();
  void AdvanceAnswering();
  void BeginNextStep();
  bool HasTooFewPeers() const;
  std::optional<int> DrawNeighbour() const;
  void MaybeSave();
  // Tells the neighbours `reason`, and ends.
  void Exit(absl::string_view reason, absl::Status status = absl::OkStatus(),
            bool completed = false);
  absl::Time NextWakeUp() const;

  const GossipMachineOptions options_;
  const uint64_t seed_;
  absl::Time now_ = absl::InfinitePast();
  int64_t step_ = options_.first_round;
  std::vector<GossipEffect> effects_;
  const pairwise_parts::Context context_{options_, now_, step_, effects_};

  pairwise_parts::PairwiseLinks links_;
  pairwise_parts::PairwiseCopier copier_{&context_, &links_};
  pairwise_parts::PairwiseExchange exchange_{&context_, &links_};
  pairwise_parts::PairwisePace lead_{&context_, &links_};
  pairwise_parts::PairwiseEnd end_{&context_, &links_};
  RowWeigher weigher_{options_};
  CheckpointPace pace_{options_.model_bytes};

  Phase phase_ = Phase::kNew;
  absl::Time phase_since_;
  absl::Time others_began_ = absl::InfiniteFuture();  // Before this peer did.
  bool is_late_ = false;    // A neighbour is past its first step.
  bool saw_start_ = false;  // A neighbour was not.
  bool between_steps_ = false;
  bool trained_ = false;
  bool mixing_ = false;
  bool ends_early_ = false;
  bool averages_ = false;
  std::optional<std::string> leaving_;  // The reason.
  gossip_event::MinimumChanged minimum_ = {options_.settings.minimum_peers(),
                                           false};
  absl::Time save_at_ = absl::InfiniteFuture();  // Also during a save.
  absl::Time next_report_ = absl::InfiniteFuture();
  absl::Time wake_at_ = absl::InfiniteFuture();
};

}  // namespace parley

#endif  // PARLEY_CLIENT_GOSSIP_PAIRWISE_PAIRWISE_MACHINE_H_

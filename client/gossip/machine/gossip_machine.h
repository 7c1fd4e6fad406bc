// One peer's side of gossip, as a pure state machine: no I/O, threads, clock or
// tensors.
//
// In each round the peer prepares what it sends, trains before or during that,
// uses or gives up each edge, and mixes. Some rounds, and one after the last,
// average all peers exactly instead. The machine keeps the phase, and routes
// events to these parts:
//
//   Epoch, RoundCounter   who takes part, and which round it is
//   NeighbourLinks        the links, and what each neighbour has reported
//   StagingBuffer         which payload may be received
//   StartBarrier          the wait for the other peers at the start
//   ModelCopier           the model for a peer that joins
//   EdgeRound             a gossip round; EdgeLedger keeps the outcomes
//   AverageRound          an exact average; AverageLedger keeps the outcomes
//   EvaluationRound       an average that is only evaluated
//   CheckpointBallot      when all peers save, and what they may delete
//   RowWeigher            the peers' rows, by which they may be weighted
//   Attendance            who has missed how many rounds
//   Departure             leaving before the run ends
//   Shutdown              retrying the final average, and exiting
//
// The machine owns the parts. Each borrows the Context and only parts that were
// constructed before it, and keeps its own deadlines. The only calls back to
// the machine are NeighbourLinks::Callbacks.
#ifndef PARLEY_CLIENT_GOSSIP_MACHINE_GOSSIP_MACHINE_H_
#define PARLEY_CLIENT_GOSSIP_MACHINE_GOSSIP_MACHINE_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "client/gossip/edge_plan.h"
#include "client/gossip/gossip_events.h"
#include "client/gossip/gossip_parts.h"
#include "client/gossip/machine/attendance.h"
#include "client/gossip/machine/average_round.h"
#include "client/gossip/machine/checkpoint_ballot.h"
#include "client/gossip/machine/edge_round.h"
#include "client/gossip/machine/evaluation_round.h"
#include "client/gossip/machine/model_copier.h"
#include "client/gossip/machine/shutdown.h"
#include "client/gossip/row_weigher.h"
#include "common/base/random.h"

namespace parley {

// Single-threaded; the driver calls Step from one sequence.
class GossipMachine {
  using Dialer = gossip_parts::NeighbourLinks::Dialer;

 public:
  static constexpr absl::Duration kDialTimeout = Dialer::kDialTimeout;
  static constexpr absl::Duration kFirstDelay = Dialer::kFirstDelay;
  static constexpr absl::Duration kMaxDelay = Dialer::kMaxDelay;
  static constexpr int kAloneAfter = gossip_parts::kAbsenceTimeouts;
  static constexpr int kLeaveTries = gossip_parts::Departure::kMaxAttempts;

  // `jitter` spreads the redials of many peers over time.
  GossipMachine(GossipMachineOptions options, std::shared_ptr<EdgePlan> plan,
                Rng jitter);
  GossipMachine(const GossipMachine&) = delete;
  GossipMachine& operator=(const GossipMachine&) = delete;

  // Returns the effects to perform, in order. `now` must never go back. After
  // the step that returns Exit, all steps return nothing.
  std::vector<GossipEffect> Step(GossipEvent event, absl::Time now);

  // Returns when TimerFired is due. Early or repeated ones do no harm.
  absl::Time wake_at() const { return wake_at_; }

  int64_t round() const { return rounds_.current(); }
  // Returns the number of training rounds, which EndsEarly may reduce.
  int64_t rounds() const { return rounds_.training_rounds(); }
  int64_t epoch() const { return epoch_.number(); }
  int self() const { return epoch_.self(); }
  uint64_t schedule_hash() const { return epoch_.hello().schedule_hash(); }
  // Returns the names of the epoch's peers, by index.
  const std::vector<std::string>& names() const { return epoch_.names(); }
  // These count the edges of the last round that began. An exact average counts
  // as one edge.
  int used_edges() const {
    return averaging_ ? average_.committed() : edges_.used();
  }
  int lost_edges() const {
    return averaging_ ? average_.failed() : edges_.lost();
  }
  // Returns the last round that this peer committed with `peer`, or 0.
  int64_t committed(int peer) const { return edge_ledger_.committed(peer); }
  // Returns the round of the edge to `peer` that is in doubt, if there is one.
  // Peer -1 stands for the exact average.
  std::optional<int64_t> doubt(int peer) const;
  // Returns the round of the last exact average that this peer applies, or 0.
  int64_t committed_average() const { return average_ledger_.committed(); }
  // Returns whether the peer ends before the run, as it was asked to leave.
  bool left() const { return departure_.completed(); }
  // Returns whether EndEvaluation follows the Mix of the current round.
  bool IsEvaluated() const;
  // Returns the round of the next checkpoint, or 0 if none is agreed.
  int64_t checkpoint_round() const { return ballot_.round(); }
  // With options.trained_rounds, returns the rounds that peers have missed.
  const v1::PeerAbsences& absences() const { return attendance_.absences(); }
  void CountPairwiseStep() { attendance_.OnStep(); }

 private:
  enum class Phase {
    kNew,
    kJoining,  // waiting for the neighbours before the first round
    kCopying,  // waiting for a neighbour's model
    kRound,
    kMixing,
    kEvaluating,
    kAwaitingVerdict,
    kBetweenRounds,  // lasts only while too few peers are reachable
    kFinishing,
    kOver
  };

  void On(const gossip_event::Started&);
  void On(const gossip_event::Accepted& event);
  void On(const gossip_event::Received& event);
  void On(const gossip_event::PayloadEnded& event);
  void On(const gossip_event::Closed& event);
  void On(const gossip_event::Prepared&);
  void On(const gossip_event::Trained& event);
  void On(const gossip_event::Staged&);
  void On(const gossip_event::Mixed& event);
  void On(const gossip_event::TimerFired& event);
  void On(gossip_event::MembershipChanged& event);
  void On(const gossip_event::EndsEarly& event);
  void On(const gossip_event::Saved& event) { ballot_.OnSaved(event); }
  void On(const gossip_event::Judged& event) { verdict_ = event; }
  void On(const gossip_event::MinimumChanged& event) { minimum_ = event; }
  void On(const gossip_event::StopRequested& event);
  void On(const gossip_event::LeaveRequested& event);
  void OnHello(uint64_t link, const v1::PeerHello& hello);
  void OnMessage(int peer, const v1::PeerMessage& message);
  void OnLinkLost(int peer, uint64_t link, bool was_up);

  // Each does what is possible now in its phase, and may enter another one.
  void AdvanceJoining();
  void AdvanceBetweenRounds();
  void AdvanceCopying();
  void AdvanceRound();
  void AdvanceEvaluating();
  void AdvanceAwaitingVerdict();
  void AdvanceFinishing();

  void Enter(Phase phase);
  void BeginRound();
  void MaybeEndTraining();
  void EndRound();
  void ChangeEpoch();
  void ApplySettlements();
  void Finish(bool leaves_early);
  bool ExitIfRefused();
  bool PauseIfTooFew();
  void Exit(absl::Status status);

  bool HasBegun() const {
    return phase_ != Phase::kNew && phase_ != Phase::kJoining &&
           phase_ != Phase::kCopying;
  }
  bool IsWaitingForLinks() const {
    return phase_ == Phase::kJoining || phase_ == Phase::kBetweenRounds;
  }
  bool IsTransferring() const { return phase_ == Phase::kRound && prepared_; }
  bool TransfersDone() const { return edges_.done() && !average_.running(); }
  void ReportWaiting();
  absl::Time NextWakeUp() const;

  const GossipMachineOptions options_;
  absl::Time now_ = absl::InfinitePast();
  std::vector<GossipEffect> effects_;  // of the current step
  gossip_parts::Epoch epoch_;
  gossip_parts::RoundCounter rounds_{&options_};
  const gossip_parts::Context context_{options_, epoch_, rounds_, now_,
                                       effects_};

  gossip_parts::NeighbourLinks links_;
  gossip_parts::StagingBuffer staging_{&context_, &links_};
  gossip_parts::StartBarrier barrier_{&context_, &links_};
  gossip_parts::ModelCopier copier_{&context_, &links_, &staging_};
  gossip_parts::EdgeLedger edge_ledger_{&context_, &links_};
  gossip_parts::EdgeRound edges_{&context_, &links_, &staging_, &edge_ledger_,
                                 &barrier_};
  gossip_parts::AverageLedger average_ledger_{&context_, &links_};
  gossip_parts::AverageRound average_{&context_, &links_, &staging_,
                                      &average_ledger_, &barrier_};
  gossip_parts::EvaluationRound evaluation_{&context_, &links_, &staging_};
  gossip_parts::CheckpointBallot ballot_{&context_, &links_};
  gossip_parts::Attendance attendance_{&context_, &links_};
  RowWeigher weigher_{options_};
  gossip_parts::Departure departure_;
  gossip_parts::Shutdown shutdown_{&context_, &links_, &edge_ledger_,
                                   &average_ledger_, &departure_};

  Phase phase_ = Phase::kNew;
  absl::Time phase_since_;
  bool averaging_ = false;  // whether the round is an exact average
  bool prepared_ = false;
  bool trained_ = false;
  bool awaits_weight_ = false;  // The local steps are done, but not weighed.
  bool leaves_ = false;         // after the round that has been mixed
  gossip_event::Judged verdict_ = {0, 0};
  gossip_event::MinimumChanged minimum_ = {options_.settings.minimum_peers(),
                                           false};
  bool too_few_ = false;  // whether it has paused for that reason
  bool alone_ = false;    // whether it continues without reaching any neighbour
  absl::Time next_report_ = absl::InfiniteFuture();
  absl::Time wake_at_ = absl::InfiniteFuture();
};

}  // namespace parley

#endif  // PARLEY_CLIENT_GOSSIP_MACHINE_GOSSIP_MACHINE_H_

// Decides who the members of a gossip run are, and whether they may train.
#ifndef PARLEY_SERVER_RENDEZVOUS_MACHINE_MEMBERSHIP_KEEPER_H_
#define PARLEY_SERVER_RENDEZVOUS_MACHINE_MEMBERSHIP_KEEPER_H_

#include <string>

#include "server/rendezvous/epoch_keeper.h"
#include "server/rendezvous/machine/round_recorder.h"
#include "server/rendezvous/machine/run_state.h"
#include "server/rendezvous/result_collector.h"
#include "server/rendezvous/resume_planner.h"

namespace parley::rendezvous_parts {

// Carries out what ResumePlanner and EpochKeeper propose, and pauses the run
// while it lacks peers.
class MembershipKeeper {
 public:
  MembershipKeeper(RunState* state, RoundRecorder* recorder,
                   ResultCollector* result)
      : state_(*state), recorder_(*recorder), result_(*result) {}

  void BeginIfReady();
  // Derives the members and the pause from the peer table. The run must have
  // begun.
  void Reconcile();
  // Notes a round in which a peer has missed an exchange or an evaluation.
  void OnReports(const std::string& name, const v1::PeerReports& reports);
  // Takes all peers back to their last common checkpoint. Returns false if they
  // have none, or if some of them are away.
  bool GoBack();

  // Returns whether the run is about to repeat rounds, and so must not end.
  bool will_repeat() const { return planner_.will_repeat(); }
  // Returns whether enough peers have returned, and the run will resume even if
  // the others do not.
  bool resumes_soon() const {
    return planner_.wake_at() != absl::InfiniteFuture();
  }
  // Returns the number of peers whose return would end the pause.
  int awaited() const { return awaited_; }
  // Returns whether a paused run needs peers that have declined it or have been
  // gone for long.
  bool LacksPeers() const;
  absl::Time wake_at() const;

 private:
  void ResumeIfDue();
  void Resume(ResumePlanner::Plan plan);
  void HastenStop();
  void UpdatePause();
  std::string WhyPaused();
  absl::Time ReturnDeadline() const;
  void ChangeEpochIfDue();
  bool RoundsAreOver() const;

  RunState& state_;
  RoundRecorder& recorder_;
  ResultCollector& result_;
  EpochKeeper epochs_{state_.config(), &state_.peers};
  ResumePlanner planner_{&state_.config(), &state_.peers};
  int awaited_ = 0;
  std::string stays_;  // Why the members stay as they are, as was logged last.
};

}  // namespace parley::rendezvous_parts

#endif  // PARLEY_SERVER_RENDEZVOUS_MACHINE_MEMBERSHIP_KEEPER_H_

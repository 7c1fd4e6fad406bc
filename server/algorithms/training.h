// The basic program: a cohort trains, the coordinator aggregates the updates,
// and the clients evaluate the new model.
#ifndef PARLEY_SERVER_ALGORITHMS_TRAINING_H_
#define PARLEY_SERVER_ALGORITHMS_TRAINING_H_

#include <map>
#include <optional>
#include <string>

#include "common/features/outliers.h"
#include "common/report/convergence_watch.h"
#include "server/algorithms/client_states.h"
#include "server/algorithms/cohort_selector.h"
#include "server/algorithms/evaluation.h"
#include "server/algorithms/next_values.h"
#include "server/algorithms/private_rounds.h"

namespace parley {

// An algorithm that has the same shape derives from it and adapts the training
// phase or the update.
class TrainingProgram : public RoundProgram {
 public:
  // Borrows `context`.
  explicit TrainingProgram(RoundContext* context);

  absl::Status Admits(const v1::Register& client) const override;
  ProgramStep Begin(Round& round) override;
  ProgramStep AfterPhase(Round& round, const PhaseOutcome& outcome) override;
  ProgramStep AfterUpdate(Round& round) override;
  void Save(v1::Checkpoint& head) override;

 protected:
  virtual void AdaptTraining(const Round&, step::RunPhase&) {}
  // Called once the round's record has the updates that count.
  virtual step::UpdateModel PlanUpdate(const Round&) { return {}; }

  RoundContext& context() const { return context_; }
  // Empty unless the run keeps state at the clients. PlanUpdate sees it
  // advanced by the round's updates.
  ClientStates::ByClient& client_states() { return states_.current(); }
  // In a replay, the current round as it was recorded; otherwise null.
  const v1::RoundOpened* recorded() const { return recorded_; }

 private:
  // Fills in the phase's cohort, or returns the step to take instead.
  std::optional<ProgramStep> SelectCohort(Round& current,
                                          step::RunPhase& phase);
  bool BudgetIsSpent();
  // Asks the last round's clients for the training loss of the new model, if
  // the run needs that and all of them can tell it.
  ProgramStep ScoreLastModel(const Round& round);
  void NameClientStates(step::RunPhase& phase) const;
  // Notes the updates' norms. Returns the end of the run if a client's update
  // keeps being an outlier.
  std::optional<step::End> CheckOutliers(const Round& round);
  ProgramStep AfterTraining(Round& round, const PhaseOutcome& outcome);

  RoundContext& context_;
  const v1::RunConfig& config_;
  CohortSelector selector_;
  ClientStates states_;
  absl::Status planned_;  // Why privacy.dp has no plan.
  std::optional<PrivateRounds> privacy_;
  int64_t selected_ = 0;  // The latest round that has had a cohort.
  Evaluation evaluation_;
  NextValues next_values_;
  std::map<std::string, OutlierRounds> outliers_;
  double largest_norm_ = context_.options.checkpoint.largest_norm();
  ConvergenceWatch convergence_{config_};
  bool scoring_ = false;  // The phase is that of ScoreLastModel.
  bool evaluating_ = false;
  bool asynchronous_ = false;
  size_t replayed_ = 0;
  const v1::RoundOpened* recorded_ = nullptr;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_TRAINING_H_

// Warnings about the result of a run that ended without an error.
#ifndef PARLEY_COMMON_REPORT_RUN_WARNINGS_H_
#define PARLEY_COMMON_REPORT_RUN_WARNINGS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "common/report/divergence_watch.h"
#include "common/report/gossip_watch.h"
#include "common/report/loop_figures.h"
#include "common/report/round_ranking.h"
#include "common/report/round_report.h"
#include "parley/v1/admin.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Why a gossip peer that is not lost is missing from a round's report.
inline constexpr char kSentNoReport[] = "sent no report for this round";

// Returns how a round's report names a gossip peer that has discarded its own
// change as an outlier.
Refusal LeftOut(const std::string& peer);

// Takes a run's rounds in order, and warns if training diverges, if the final
// model is worse than a constant predictor, if `stop` or `checkpoints.best_by`
// names a measure that no evaluation reported, or if the best round was chosen
// from evaluations that differ in their sites. It also
// names the sites that have missed rounds. It includes GossipWatch's warnings.
// Thread-compatible.
class RunWarnings {
 public:
  explicit RunWarnings(const v1::RunConfig& config);

  // Returns a warning that should not wait for the end of the run, if any.
  std::optional<std::string> Add(const RoundReport& report);

  Warnings Get() const;

  // The scores of the run's result, which is its best round if it has chosen
  // one.
  const EvaluationReport& scores() const { return last_; }

  // Turns a finished run into a failed one if its result has diverged. A run
  // that has ended otherwise then gets only that cause.
  void FailIfDiverged(v1::RunStatus& status) const;

  // Those among them that the rounds have stated, and so hold during the run.
  const Warnings& stated() const { return stated_; }
  const LoopFigures& loop() const { return loop_; }

  // Returns the best round if it is the run's result, and otherwise null.
  const BestRound* chosen() const;

 private:
  // Returns how the last model is worse than a constant, or an empty string.
  std::string CompareWithConstant() const;
  // Returns how training has left the last model clearly worse than its start,
  // or an empty string.
  std::string CompareWithStart() const;
  // Returns why the evaluation shows that the result is useless, even if it is
  // the best round or its accuracy is fair, or an empty string.
  std::string JudgeEvaluation() const;
  bool HasChangedNothing() const;
  std::optional<double> R2() const;
  // Returns the warning about a last evaluation that has the noise of
  // privacy.dp, or an empty string if it shows that the model has learned.
  std::string JudgeNoised() const;
  // Returns the warning about sites that have missed rounds, or an empty
  // string.
  std::string MissedRounds() const;

  int64_t classes_;      // 0 if there are none or they are unknown
  bool weighs_classes_;  // the training loss has class weights
  // So does the loss of a PyTorch or exported model, as only its sites know.
  bool sites_weigh_classes_ = false;
  bool has_cross_entropy_;
  bool has_squared_loss_;
  bool is_perceptron_;
  v1::Dp dp_;
  DivergenceWatch divergence_;
  // The measures that have not arrived yet, by the settings that name them.
  std::map<std::string, std::string> awaited_;
  int64_t round_ = 0;
  std::optional<RoundRanking> ranking_;  // If the run ChoosesBest.
  bool has_faults_;        // The run is meant to show what faulty clients do.
  EvaluationReport last_;  // Of the best round, if the run ChoosesBest.
  std::optional<double> train_loss_;
  // These are of the latest round.
  std::optional<double> final_loss_, final_r2_, first_batch_loss_;
  std::optional<double> start_loss_;  // Of the initial model, on all rows.
  // In a gossip run, whether no peer's steps have had an effect, if it is
  // known.
  std::optional<bool> is_unchanged_;
  std::vector<std::string> first_sites_;  // Those that `start_loss_` covers.
  bool starts_untrained_;
  bool samples_clients_;
  bool trains_own_models_;
  // In how many rounds each site has counted, if every round asks all of them.
  std::optional<std::map<std::string, int64_t>> site_rounds_;
  int64_t counted_rounds_ = 0;  // Those in `site_rounds_`.
  int64_t unreported_rounds_ = 0;
  bool has_pairs_ = false;
  GossipWatch gossip_;
  LoopFigures loop_;
  int32_t corpus_parts_;
  Warnings stated_;
  std::map<std::string, int64_t> outliers_;  // By site, the number of rounds.
};

// Names the sites that have `counted` in fewer than all `rounds`, or returns an
// empty string.
std::string MissedRoundsText(const std::map<std::string, int64_t>& counted,
                             int64_t rounds);

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_RUN_WARNINGS_H_

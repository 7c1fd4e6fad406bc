// Measures how well the uncertainty of a model or an ensemble detects wrong
// predictions and out-of-distribution ("unfamiliar") rows.
#ifndef PARLEY_COMMON_MEASURES_UNCERTAINTY_MEASURES_H_
#define PARLEY_COMMON_MEASURES_UNCERTAINTY_MEASURES_H_

#include <map>
#include <string>
#include <vector>

#include "common/measures/model_measures.h"
#include "common/measures/pooled_predictions.h"

namespace parley {

// Predictions must be finite and come from the same models. Stores up to three
// numbers per row. Thread-compatible.
class UncertaintyMeasures {
 public:
  // The floor for "nll", since float32 rounds much smaller probabilities to 0.
  static constexpr double kLeastProbability = 1e-30;

  void Add(const PooledPredictions& predictions);
  // Adds out-of-distribution rows, ignoring their targets.
  void AddUnfamiliar(const PooledPredictions& predictions);

  // Returns ModelMeasures' numbers and those below that are defined. SCORE is
  // "entropy" (for classifiers) or "disagreement" (for ensembles).
  //   "nll"                   mean −ln p(the row's class)
  //   "SCORE"                 its mean
  //   "SCORE_unfamiliar"      its mean on the unfamiliar rows
  //   "SCORE_auc_wrong"       the chance that a wrong answer scores higher than
  //                           a right one, ties counting half. A regression is
  //                           wrong if its error is above the 90th
  //                           percentile.
  //   "SCORE_auc_unfamiliar"  the same for unfamiliar against familiar rows
  std::map<std::string, double> Numbers() const;

 private:
  using Scores = std::map<std::string, std::vector<double>>;

  static void AddScores(const PooledPredictions& predictions, Scores* scores);

  ModelMeasures measures_;
  bool classes_ = false;
  double log_likelihood_ = 0;
  std::vector<double> errors_;  // |prediction − target|
  Scores scores_, unfamiliar_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_MEASURES_UNCERTAINTY_MEASURES_H_

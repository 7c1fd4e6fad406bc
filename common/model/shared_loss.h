// The metrics that give the training loss of the shared model. A client's other
// losses are those of its own model, which can fit its rows far better.
#ifndef PARLEY_COMMON_MODEL_SHARED_LOSS_H_
#define PARLEY_COMMON_MODEL_SHARED_LOSS_H_

#include <algorithm>
#include <map>
#include <string>

namespace parley {

// A client's mean training loss at the model that it was sent, which
// aggregation.q_fed_avg needs with each update. A run that will have kFinalLoss
// has it in the first round, to compare the two.
inline constexpr char kStartLoss[] = "start_loss";

// The same on the first batch alone, which costs nothing.
inline constexpr char kFirstLoss[] = "first_loss";

// The mean training loss of a run's last model. An evaluation task that has a
// value of this name asks for it in place of the held-out rows' scores. A
// client that can answer has a feature of this name.
inline constexpr char kFinalLoss[] = "final_loss";

// A task with kFinalLoss and a value of this name asks only for this metric:
// the correlation of a binary classifier's risks with some training rows'
// classes. It stays at the site. Other models, and sites with one class, give
// none.
inline constexpr char kClassCorrelation[] = "class_correlation";
// It comes with this one: the second class's mean risk minus the first's.
inline constexpr char kClassGap[] = "class_gap";

// With kFinalLoss, a regression of one target reports the means of its targets,
// of their squares and of its squared errors. They give the run's kFinalR2.
inline constexpr char kTargetMean[] = "target_mean";
inline constexpr char kTargetSquare[] = "target_square";
inline constexpr char kSquaredError[] = "squared_error";
inline constexpr char kFinalR2[] = "final_r2";

// Returns kFinalLoss and, if they give it, kFinalR2 of all sites' `means`.
inline std::map<std::string, double> FinalMetricsOf(
    const std::map<std::string, double>& means) {
  std::map<std::string, double> metrics = {{kFinalLoss, means.at(kFinalLoss)}};
  for (const char* name : {kTargetMean, kTargetSquare, kSquaredError}) {
    if (!means.contains(name)) return metrics;
  }
  const double mean = means.at(kTargetMean), square = means.at(kTargetSquare);
  const double variance = square - mean * mean;
  // A smaller difference may be the rounding of a secure sum.
  if (variance > 1e-6 * std::max(square, 1.0)) {
    metrics[kFinalR2] = 1 - means.at(kSquaredError) / variance;
  }
  return metrics;
}

// What each row counts in a client's weight, if class weights make that differ
// from 1. A site's rules need it to tell the number of rows.
inline constexpr char kRowWeight[] = "row_weight";

}  // namespace parley

#endif  // PARLEY_COMMON_MODEL_SHARED_LOSS_H_

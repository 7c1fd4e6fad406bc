// The mean and the disagreement of one or more models' predictions for the same
// rows.
#ifndef PARLEY_COMMON_MEASURES_POOLED_PREDICTIONS_H_
#define PARLEY_COMMON_MEASURES_POOLED_PREDICTIONS_H_

#include <cstdint>
#include <vector>

#include "common/model/model.h"

namespace parley {

// Append gathers one model's rows; Pool then adds other models. Memory does not
// grow with the number of models. Thread-compatible.
class PooledPredictions {
 public:
  // Appends rows of the first model. Call before Pool. T is float or double.
  template <typename T>
  void Append(const Predictions<T>& predictions);
  // Adds a single model's predictions, for the same rows as any earlier model.
  void Pool(const PooledPredictions& one);

  // Returns the mean probabilities and most probable class, or the mean value.
  // Classes count from 0, even for ±1 labels. Valid until this object changes.
  Predictions<double> mean() const;

  // Returns H[p̄] in nats. Requires a classifier.
  double Entropy(int64_t row) const;
  // Returns the mutual information H[p̄] − mean H[p_j] in nats, or for
  // regression the standard deviation. It is exactly 0 if all models agree.
  double Disagreement(int64_t row) const;

  int64_t models() const { return models_; }

 private:
  int64_t models_ = 0;
  int64_t width_ = 0;
  std::vector<double> values_, said_, target_;
  // Per row, with two or more models: mean H[p_j], or Σ (y_j − ȳ)².
  std::vector<double> spread_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_MEASURES_POOLED_PREDICTIONS_H_

// What sets a survival model apart: its loss and measures compare rows with one
// another, so they are not sums over parts of the data.
#ifndef PARLEY_COMMON_MODEL_SURVIVAL_H_
#define PARLEY_COMMON_MODEL_SURVIVAL_H_

#include <algorithm>
#include <cstdint>
#include <vector>

#include "absl/types/span.h"
#include "common/model/model.h"

namespace parley {

// Only marks a model as such.
class SurvivalModel {
 public:
  virtual ~SurvivalModel() = default;
};

// A PredictionSink that also derives from this gets a survival model's scores
// for the whole batch in place of its predictions.
class SurvivalSink {
 public:
  virtual ~SurvivalSink() = default;
  virtual void TakeScores(absl::Span<const double> scores,
                          absl::Span<const double> times,
                          const std::vector<bool>& events) = 0;
};

// Returns how many of `rows` rows to pass to each call of Model::Evaluate.
template <typename T>
int64_t RowsPerEvaluation(const Model<T>& model, int64_t rows, int64_t usual) {
  return dynamic_cast<const SurvivalModel*>(&model) != nullptr
             ? std::max<int64_t>(rows, 1)
             : usual;
}

}  // namespace parley

#endif  // PARLEY_COMMON_MODEL_SURVIVAL_H_

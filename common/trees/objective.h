// The losses of boosted trees. They are XGBoost's binary:logistic,
// multi:softprob and reg:squarederror, and are computed in float32 as it does.
#ifndef PARLEY_COMMON_TREES_OBJECTIVE_H_
#define PARLEY_COMMON_TREES_OBJECTIVE_H_

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <vector>

#include "absl/types/span.h"
#include "common/model/model.h"
#include "common/trees/settings.h"

namespace parley {

// The first and second derivative of a row's loss by one of its margins.
struct MarginDerivatives {
  float gradient = 0;
  float hessian = 0;
};

// Writes the probability of each of more than two classes, and returns the
// logarithm of the sum of the margins' exponentials.
double SoftmaxOfMargins(absl::Span<const float> margins, float* probabilities);

// Calls visit(row, derivatives), with those of each output, for each row.
// Returns the sum of the weighted losses. `margins` has the outputs of each row
// in turn, and `row_weights` is empty if all are 1.
template <typename Visit>
double ForEachDerivative(const TreeSettings& settings,
                         absl::Span<const float> margins,
                         absl::Span<const float> targets,
                         absl::Span<const float> class_weights,
                         absl::Span<const float> row_weights,
                         const Visit& visit) {
  const size_t outputs = settings.outputs();
  std::vector<MarginDerivatives> all(outputs);
  std::vector<float> p(outputs);
  double loss = 0;
  // Separate loops let the processor overlap the calls for several rows.
  constexpr size_t kBlock = 256;
  float qs[kBlock], log_qs[kBlock];
  const auto margin_of = [&](size_t row) {
    return std::max(margins[row], -88.0F);
  };
  const auto fill_block = [&](size_t first) {
    const size_t n = std::min(kBlock, targets.size() - first);
    for (size_t i = 0; i < n; ++i)
      qs[i] = 1 / (std::exp(-margin_of(first + i)) + 1);
    for (size_t i = 0; i < n; ++i) log_qs[i] = std::log(qs[i]);
  };
  for (size_t row = 0; row < targets.size(); ++row) {
    const float y = targets[row];
    float w = row_weights.empty() ? 1 : row_weights[row];
    if (settings.classes > 0) w *= class_weights[static_cast<int>(y)];
    if (settings.classes == 0) {
      const float error = margins[row] - y;
      all[0] = {error * w, w};
      loss += 0.5 * w * error * error;
    } else if (outputs == 1) {
      if (row % kBlock == 0) fill_block(row);
      const float q = qs[row % kBlock];
      all[0] = {(q - y) * w, q * (1 - q) * w};
      loss += w * ((1 - y) * margin_of(row) - log_qs[row % kBlock]);
    } else {
      const auto own = margins.subspan(row * outputs, outputs);
      const auto label = static_cast<size_t>(y);
      loss += w * (SoftmaxOfMargins(own, p.data()) - own[label]);
      for (size_t k = 0; k < outputs; ++k) {
        all[k] = {(k == label ? p[k] - 1 : p[k]) * w,
                  2 * p[k] * (1 - p[k]) * w};
      }
    }
    visit(row, absl::MakeConstSpan(all));
  }
  return loss;
}

// Returns the constant margins with the lowest loss, given the total weight of
// each class.
std::vector<float> BaseMargins(absl::Span<const double> class_weights);

// Does what Model::Evaluate does, for rows with these margins.
EvalSums ScoreMargins(const TreeSettings& settings,
                      absl::Span<const float> margins, const float* targets,
                      PredictionSink<float>* sink);

}  // namespace parley

#endif  // PARLEY_COMMON_TREES_OBJECTIVE_H_

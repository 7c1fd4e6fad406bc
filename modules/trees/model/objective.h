// The losses of boosted trees. They are XGBoost's binary:logistic,
// multi:softprob and reg:squarederror, and are computed in float32 as it does.
#ifndef PARLEY_MODULES_TREES_MODEL_OBJECTIVE_H_
#define PARLEY_MODULES_TREES_MODEL_OBJECTIVE_H_

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <vector>

#include "absl/types/span.h"
#include "common/model/model.h"
#include "modules/trees/model/settings.h"

namespace parley {

// The first and second derivative of a row's loss by one of its margins.
struct MarginDerivatives {
  float gradient = 0;
  float hessian = 0;
};

// Writes the probability of each of more than two classes, and returns the
// logarithm of the sum of the margins' exponentials.
double SoftmaxOfMargins(absl::Span<const float> margins, float* probabilities);

// Does the work of ForEachDerivative for two classes. Separate loops let the
// processor overlap the calls for several rows, and the compiler use vectors.
template <typename Visit>
double ForEachLogisticDerivative(absl::Span<const float> margins,
                                 absl::Span<const float> targets,
                                 absl::Span<const float> class_weights,
                                 absl::Span<const float> row_weights,
                                 Visit visit) {
  constexpr size_t kBlock = 256;
  float m[kBlock] = {}, y[kBlock] = {}, w[kBlock] = {}, q[kBlock] = {};
  float losses[kBlock] = {};
  MarginDerivatives all[kBlock];
  const float of_class[] = {class_weights[0], class_weights[1]};
  double loss = 0;
  for (size_t first = 0; first < targets.size(); first += kBlock) {
    const size_t n = std::min(kBlock, targets.size() - first);
    std::copy_n(&margins[first], n, m);
    std::copy_n(&targets[first], n, y);
    std::ranges::fill(w, 1.0F);
    if (!row_weights.empty()) std::copy_n(&row_weights[first], n, w);
    for (float& margin : m) margin = margin < -88 ? -88 : margin;
    for (size_t i = 0; i < n; ++i) q[i] = std::exp(-m[i]);
    for (float& x : q) x = 1 / (x + 1);
    for (size_t i = 0; i < n; ++i) losses[i] = std::log(q[i]);
    for (size_t i = 0; i < kBlock; ++i) {
      w[i] *= (1 - y[i]) * of_class[0] + y[i] * of_class[1];
      all[i] = {(q[i] - y[i]) * w[i], q[i] * (1 - q[i]) * w[i]};
      losses[i] = w[i] * ((1 - y[i]) * m[i] - losses[i]);
    }
    for (size_t i = 0; i < n; ++i) {
      loss += losses[i];
      visit(first + i, absl::MakeConstSpan(all + i, 1));
    }
  }
  return loss;
}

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
  if (settings.classes == 2) {
    return ForEachLogisticDerivative(margins, targets, class_weights,
                                     row_weights, visit);
  }
  const size_t outputs = settings.outputs();
  std::vector<MarginDerivatives> all(outputs);
  std::vector<float> p(outputs);
  double loss = 0;
  for (size_t row = 0; row < targets.size(); ++row) {
    const float y = targets[row];
    float w = row_weights.empty() ? 1 : row_weights[row];
    if (settings.classes == 0) {
      const float error = margins[row] - y;
      all[0] = {error * w, w};
      loss += 0.5 * w * error * error;
    } else {
      const auto own = margins.subspan(row * outputs, outputs);
      const auto label = static_cast<size_t>(y);
      w *= class_weights[label];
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

#endif  // PARLEY_MODULES_TREES_MODEL_OBJECTIVE_H_

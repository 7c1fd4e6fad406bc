#include "modules/trees/model/objective.h"

#include <array>
#include <numeric>

namespace parley {

double SoftmaxOfMargins(absl::Span<const float> margins, float* probabilities) {
  const float highest = *std::ranges::max_element(margins);
  double sum = 0;
  for (size_t k = 0; k < margins.size(); ++k) {
    probabilities[k] = std::exp(margins[k] - highest);
    sum += probabilities[k];
  }
  for (size_t k = 0; k < margins.size(); ++k) {
    probabilities[k] /= static_cast<float>(sum);
  }
  return highest + std::log(sum);
}

std::vector<float> BaseMargins(absl::Span<const double> class_weights) {
  constexpr float kLeastShare = 1e-6F;  // For a class without rows.
  const double total =
      std::accumulate(class_weights.begin(), class_weights.end(), 0.0);
  if (class_weights.size() == 2) {
    const float share = std::clamp(static_cast<float>(class_weights[1] / total),
                                   kLeastShare, 1 - kLeastShare);
    return {-std::log(1 / share - 1)};
  }
  std::vector<float> margins;
  double mean = 0;
  for (const double weight : class_weights) {
    margins.push_back(
        std::log(static_cast<float>(weight / total) + kLeastShare));
    mean += margins.back() / static_cast<double>(class_weights.size());
  }
  for (float& margin : margins) margin -= static_cast<float>(mean);
  return margins;
}

EvalSums ScoreMargins(const TreeSettings& settings,
                      absl::Span<const float> margins, const float* targets,
                      PredictionSink<float>* sink) {
  const int64_t outputs = settings.outputs();
  const int64_t rows = std::ssize(margins) / outputs;
  const int64_t width = std::max(settings.classes, 1);
  std::vector<float> values(rows * width);
  std::vector<float> said(rows);
  EvalSums sums = {.examples = static_cast<double>(rows)};
  for (int64_t row = 0; row < rows; ++row) {
    auto own = margins.subspan(row * outputs, outputs);
    if (settings.classes == 0) {
      values[row] = said[row] = own[0];
      const double error = double{own[0]} - targets[row];
      sums.loss += 0.5 * error * error;
      continue;
    }
    const std::array<float, 2> pair = {0, own[0]};
    if (outputs == 1) own = pair;
    sums.loss += SoftmaxOfMargins(own, &values[row * width]) -
                 own[static_cast<size_t>(targets[row])];
    said[row] = static_cast<float>(std::ranges::max_element(own) - own.begin());
    sums.correct += said[row] == targets[row] ? 1 : 0;
  }
  if (sink != nullptr) {
    sink->Take({rows, width, values.data(), said.data(), targets});
  }
  return sums;
}

}  // namespace parley

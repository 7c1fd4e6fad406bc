#include "modules/onnx/model/target_scores.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <vector>

namespace parley {
namespace {

bool Counts(const ExportedFile& file, absl::Span<const float> targets,
            int64_t i) {
  return i % file.targets().elements >= file.loss().skipped &&
         !file.loss().Ignores(targets[i]);
}

// A soft label is not a class, and neither is one of LossFacts::other_targets.
bool IsClass(const ExportedFile& file, float target) {
  return target >= 0 && target < static_cast<float>(file.classes()) &&
         target == std::rint(target);
}

}  // namespace

// The mean of torch.nn.CrossEntropyLoss divides by the sum of the class weights
// of the targets that are not ignored.
double LossWeight(const ExportedFile& file, absl::Span<const float> targets) {
  const LossFacts& facts = file.loss();
  double weight = 0;
  for (int64_t i = 0; i < std::ssize(targets); ++i) {
    if (facts.mean_over_targets && !Counts(file, targets, i)) continue;
    weight += facts.class_weights.empty() || !IsClass(file, targets[i])
                  ? 1
                  : facts.class_weights[static_cast<size_t>(targets[i])];
  }
  return weight / static_cast<double>(file.targets().elements);
}

void CountTargets(const ExportedFile& file, absl::Span<const float> targets,
                  std::vector<int64_t>& counts) {
  for (int64_t i = 0; i < std::ssize(targets); ++i) {
    if (Counts(file, targets, i) && IsClass(file, targets[i])) {
      ++counts[static_cast<size_t>(targets[i])];
    }
  }
}

EvalSums ScoreTargets(const ExportedFile& file, absl::Span<const float> targets,
                      double loss, const float* predictions,
                      PredictionSink<float>* sink) {
  using Measures = LossFacts::Measures;
  const Measures measures = file.loss().measures;
  const int64_t classes = file.classes(), per_row = file.targets().elements;
  const int64_t size = std::ssize(targets), rows = size / per_row;
  EvalSums sums;
  sums.examples = static_cast<double>(rows);
  sums.loss_weight = LossWeight(file, targets);
  sums.loss = *sums.loss_weight == 0 ? 0 : loss * *sums.loss_weight;
  sums.measurable = measures != Measures::kNone;

  std::vector<float> chosen(size);
  std::vector<float> measured(size, std::numeric_limits<float>::quiet_NaN());
  double counted = 0, correct = 0, entropy = 0;
  for (int64_t i = 0; i < size; ++i) {
    const float* const of = predictions + i * classes;
    chosen[i] = static_cast<float>(std::max_element(of, of + classes) - of);
    if (!Counts(file, targets, i)) continue;
    ++counted;
    if (classes > 0 && !IsClass(file, targets[i])) {
      sums.measurable = false;
      continue;
    }
    if (measures == Measures::kAll) measured[i] = targets[i];
    if (classes == 0) continue;
    correct += chosen[i] == targets[i] ? 1 : 0;
    entropy -= std::log(of[static_cast<int64_t>(targets[i])]);
  }
  if (measures == Measures::kAccuracyIfCrossEntropy && counted > 0 &&
      !(std::abs(entropy / counted - loss) <= 1e-6 + 1e-4 * loss)) {
    sums.measurable = false;
  }
  sums.counted = counted / static_cast<double>(per_row);
  sums.correct = correct / static_cast<double>(per_row);
  if (sink != nullptr && per_row == 1 &&
      (classes > 0 || file.said().elements == 1)) {
    sink->Take({.rows = rows,
                .width = classes > 0 ? classes : 1,
                .values = predictions,
                .said = classes > 0 ? chosen.data() : predictions,
                .target = measured.data()});
  }
  return sums;
}

}  // namespace parley

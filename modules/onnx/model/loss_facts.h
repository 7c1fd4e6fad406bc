// How the loss of an exported model treats its targets, and so which measures
// are right for it. python/parley/_exporter/_loss_facts.py establishes and
// records these facts.
#ifndef PARLEY_MODULES_ONNX_MODEL_LOSS_FACTS_H_
#define PARLEY_MODULES_ONNX_MODEL_LOSS_FACTS_H_

#include <algorithm>
#include <cstdint>
#include <vector>

#include "absl/status/statusor.h"

namespace parley {

namespace onnx {
class Model;
}  // namespace onnx

struct LossFacts {
  enum class Measures {
    kNone,
    // The class with the highest score is the prediction, but the scores are
    // not known to be probabilities.
    kAccuracy,
    kAll,
    // The file does not record how predictions align with targets. Accuracy is
    // right for a batch if the loss equals the predictions' cross-entropy.
    kAccuracyIfCrossEntropy,
  };
  Measures measures = Measures::kNone;

  // Target values that do not count, such as PyTorch's ignore_index.
  std::vector<double> ignored;
  // Further values outside the range of the classes that the loss accepts.
  std::vector<double> other_targets;
  // The target value of the first class.
  int64_t first_class = 0;
  // The number of leading targets in each row that do not count. It is 1 if the
  // loss compares each position with the next target.
  int64_t skipped = 0;
  // If true, the loss is a mean over the targets that count, weighted by
  // `class_weights` unless that is empty. If false, it is a mean over rows.
  bool mean_over_targets = false;
  std::vector<double> class_weights;

  bool Ignores(double target) const {
    return std::find(ignored.begin(), ignored.end(), target) != ignored.end();
  }
};

// Returns the facts that `model` records. For a file without a record, returns
// those that its evaluation graph shows. The model has two steps, `classes`
// classes (0 for real targets) and `targets` targets per row. Returns
// InvalidArgument if the record is malformed.
absl::StatusOr<LossFacts> ReadLossFacts(const onnx::Model& model,
                                        int64_t classes, int64_t targets);

}  // namespace parley

#endif  // PARLEY_MODULES_ONNX_MODEL_LOSS_FACTS_H_

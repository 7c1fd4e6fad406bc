// Tells whether a model with buffers has learned anything. Its hash cannot,
// because running statistics and moments move even if no weight does.
#ifndef PARLEY_SERVER_ROUND_LEARNING_WATCH_H_
#define PARLEY_SERVER_ROUND_LEARNING_WATCH_H_

#include <cmath>
#include <cstdint>
#include <utility>
#include <vector>

#include "common/model/parameters.h"
#include "common/model/range_norm.h"

namespace parley {

// Thread-compatible.
class LearningWatch {
 public:
  LearningWatch(const ParameterVector& start, std::vector<ElementRange> learned)
      : learned_(std::move(learned)),
        start_(Project(start)),
        least_change_(NegligibleChange(NormIn(start, learned_))) {}

  void See(const ParameterVector& model) {
    if (is_stuck() && std::abs(Project(model) - start_) > least_change_) {
      learned_.clear();
    }
  }

  // Returns whether no model so far has differed but in its buffers.
  bool is_stuck() const { return !learned_.empty(); }

 private:
  // A sum with scattered factors changes by about the norm of the model's
  // change, so no copy of the start is needed.
  double Project(const ParameterVector& model) const {
    const auto project = [this](const auto values) {
      double sum = 0;
      for (const auto& [begin, end] : learned_) {
        for (int64_t i = begin; i < end; ++i) {
          const uint64_t mixed = static_cast<uint64_t>(i) * 0x9E3779B97F4A7C15;
          sum += values[i] * (static_cast<double>(mixed >> 11) * 0x1p-51 - 2);
        }
      }
      return sum;
    };
    return model.dtype() == DType::kFloat32 ? project(model.As<float>())
                                            : project(model.As<double>());
  }

  std::vector<ElementRange> learned_;  // Empty once there is nothing to watch.
  const double start_;
  const double least_change_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_LEARNING_WATCH_H_

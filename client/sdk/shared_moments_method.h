// AdamW whose moments are those of the whole run (local.adam_w.share_moments).
#ifndef PARLEY_CLIENT_SDK_SHARED_MOMENTS_METHOD_H_
#define PARLEY_CLIENT_SDK_SHARED_MOMENTS_METHOD_H_

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <memory>
#include <utility>

#include "client/sdk/local_method.h"
#include "common/base/map_lookup.h"
#include "common/base/status_macros.h"
#include "common/wire/protocol.h"

namespace parley {

// AdamW divides each gradient by its usual size. If each site used its own
// sizes, all changes would be equally long, and the sites with the most rows
// would outvote the others however little they had left to learn. So this
// method takes parameters that end with the tensors of common/model/moments.h,
// and lets another method, which it owns, continue from them.
// Thread-compatible.
template <typename T>
class SharedMomentsMethod final : public LocalMethod<T> {
 public:
  SharedMomentsMethod(const BuiltinTrainerOptions<T>& options,
                      std::unique_ptr<LocalMethod<T>> method)
      : adam_(*options.solver.adam_w),
        elements_(options.model->spec().elements()),
        learned_(options.model->learned()),
        method_(std::move(method)) {}

  int64_t PlannedSteps() const override { return method_->PlannedSteps(); }

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    absl::Span<T> w) override {
    const absl::Span<T> shared_mean = w.subspan(elements_, learned_);
    const absl::Span<T> shared_root = w.last(learned_);
    OptimizerState state = {ParameterVector(DTypeOf<T>(), 2 * elements_),
                            EarlierSteps(task)};
    const absl::Span<T> square = state.moments.As<T>().first(elements_);
    const absl::Span<T> mean = state.moments.As<T>().last(elements_);
    Bias bias = BiasAfter(state.steps);
    for (int64_t i = 0; i < learned_; ++i) {
      const T root =
          std::max(shared_root[i], std::abs(shared_mean[i]) / kMostRoots);
      mean[i] = shared_mean[i] * bias.mean;
      square[i] = root * root * bias.square;
    }
    TrainTask continued = task;
    continued.optimizer_state = &state;
    PARLEY_ASSIGN_OR_RETURN(TrainResult result,
                            method_->Train(continued, w.first(elements_)));
    bias = BiasAfter(state.steps);
    for (int64_t i = 0; i < learned_; ++i) {
      shared_mean[i] = mean[i] / bias.mean;
      shared_root[i] = std::sqrt(square[i] / bias.square);
    }
    return result;
  }

 private:
  // AdamW's own mean stays below this multiple of its root, but rounding on the
  // way may not.
  static constexpr T kMostRoots = 10;

  // The factors by which moving averages fall short, because they began at 0.
  struct Bias {
    T mean, square;
  };
  Bias BiasAfter(int64_t steps) const {
    return {static_cast<T>(1 - std::pow(adam_.beta1, steps)),
            static_cast<T>(1 - std::pow(adam_.beta2, steps))};
  }

  int64_t EarlierSteps(const TrainTask& task) const {
    const double each = FindValue(task.values, kEqualStepsValue)
                            .value_or(static_cast<double>(PlannedSteps()));
    const double steps = each * static_cast<double>(task.round - 1);
    return static_cast<int64_t>(std::clamp(steps, 0.0, 1e15));
  }

  const AdamWOptions adam_;
  const int64_t elements_;  // Of the model, without the moments.
  const int64_t learned_;
  const std::unique_ptr<LocalMethod<T>> method_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SDK_SHARED_MOMENTS_METHOD_H_

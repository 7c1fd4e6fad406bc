// Measures the training loss before a round's first step.
#ifndef PARLEY_CLIENT_SDK_START_LOSS_METHOD_H_
#define PARLEY_CLIENT_SDK_START_LOSS_METHOD_H_

#include <cstdint>
#include <memory>
#include <utility>

#include "client/sdk/local_method.h"
#include "common/base/status_macros.h"
#include "common/model/shared_loss.h"
#include "common/wire/failure.h"

namespace parley {

// Trains by another method, which it owns, and measures the loss before that
// with one forward pass over the training rows. It reports the metric
// kStartLoss, or fails if training has diverged. Thread-compatible.
template <typename T>
class StartLossMethod final : public LocalMethod<T> {
 public:
  StartLossMethod(BuiltinTrainerOptions<T> options,
                  std::unique_ptr<LocalMethod<T>> method)
      : options_(std::move(options)), method_(std::move(method)) {}

  int64_t PlannedSteps() const override { return method_->PlannedSteps(); }

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    absl::Span<T> w) override {
    if (task.round > 1 && !options_.start_loss) return method_->Train(task, w);
    PARLEY_ASSIGN_OR_RETURN(const double before,
                            TrainingLoss<T>(options_, task, w));
    PARLEY_ASSIGN_OR_RETURN(TrainResult result, method_->Train(task, w));
    if (options_.start_loss || options_.initial_loss)
      result.metrics[kStartLoss] = before;
    if (!options_.checks_loss) return result;
    PARLEY_ASSIGN_OR_RETURN(const double after,
                            TrainingLoss<T>(options_, task, w));
    // A model that fits almost perfectly may double its loss by chance.
    if (after <= 2 * before + 0.1) return result;
    return DivergedError(
        "its steps have more than doubled the loss; try a smaller step size");
  }

 private:
  const BuiltinTrainerOptions<T> options_;
  const std::unique_ptr<LocalMethod<T>> method_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SDK_START_LOSS_METHOD_H_

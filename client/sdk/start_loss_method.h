// Measures the training loss before a round's first step.
#ifndef PARLEY_CLIENT_SDK_START_LOSS_METHOD_H_
#define PARLEY_CLIENT_SDK_START_LOSS_METHOD_H_

#include <algorithm>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "client/sdk/local_method.h"
#include "common/base/status_macros.h"
#include "common/model/start_loss.h"
#include "common/wire/failure.h"

namespace parley {

// Trains by another method, which it owns, and adds the metric kStartLoss. That
// takes one forward pass over the training rows. If the only such round is the
// first, the metric would describe the untrained model. It then fails instead
// if training has diverged. Thread-compatible.
template <typename T>
class StartLossMethod final : public LocalMethod<T> {
 public:
  StartLossMethod(const BuiltinTrainerOptions<T>& options,
                  std::unique_ptr<LocalMethod<T>> method)
      : model_(options.model),
        train_(options.train),
        class_weights_(options.solver.class_weights),
        only_round_(options.start_loss ? 0 : options.start_loss_round),
        method_(std::move(method)) {}

  int64_t PlannedSteps() const override { return method_->PlannedSteps(); }

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    absl::Span<T> w) override {
    if (only_round_ > 0 && task.round != only_round_) {
      return method_->Train(task, w);
    }
    PARLEY_ASSIGN_OR_RETURN(const double before, LossOf(task, w));
    PARLEY_ASSIGN_OR_RETURN(TrainResult result, method_->Train(task, w));
    if (only_round_ != 1) {
      result.metrics[kStartLoss] = before;
      return result;
    }
    PARLEY_ASSIGN_OR_RETURN(const double after, LossOf(task, w));
    // A model that fits almost perfectly may double its loss by chance.
    if (after <= 2 * before + 0.1) return result;
    return DivergedError(
        "its steps have more than doubled the loss; try a smaller step size");
  }

 private:
  absl::StatusOr<double> LossOf(const TrainTask& task, absl::Span<T> w) const {
    const std::vector<double> weights = ClassWeightsIn(task, class_weights_);
    const std::vector<T> class_weights(weights.begin(), weights.end());
    constexpr int64_t kRowsAtOnce = 1024;
    Workspace<T> workspace;
    EvalSums sums;
    for (int64_t row = 0; row < train_.rows(); row += kRowsAtOnce) {
      if (!GoesOn(task, 0, 1)) {
        return absl::CancelledError("the task was cancelled");
      }
      const Dataset<T> rows =
          train_.Slice(row, std::min(row + kRowsAtOnce, train_.rows()));
      Batch<T> batch = rows.All();
      if (!class_weights.empty()) batch.class_weight = class_weights.data();
      sums.Add(model_->Evaluate(w, batch, workspace));
      PARLEY_RETURN_IF_ERROR(workspace.TakeFailure());
    }
    return sums.loss / sums.LossWeight();
  }

  const std::shared_ptr<const Model<T>> model_;
  const Dataset<T> train_;
  const std::vector<double> class_weights_;
  const int64_t only_round_;  // 0 stands for all rounds.
  const std::unique_ptr<LocalMethod<T>> method_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SDK_START_LOSS_METHOD_H_

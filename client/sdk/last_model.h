// Scores the last model of a run without an evaluation on the training rows.
#ifndef PARLEY_CLIENT_SDK_LAST_MODEL_H_
#define PARLEY_CLIENT_SDK_LAST_MODEL_H_

#include <cmath>

#include "client/sdk/dead_network.h"
#include "client/sdk/local_method.h"
#include "common/base/status_macros.h"
#include "common/model/shared_loss.h"

namespace parley {

template <typename T>
struct LastModelSink final : PredictionSink<T> {
  explicit LastModelSink(const Batch<T>& rows) : dead_network(rows) {}

  void Take(const Predictions<T>& predictions) override {
    dead_network.Take(predictions);
    if (predictions.width != 1) return;
    for (int64_t row = 0; row < predictions.rows; ++row) {
      const double target = predictions.target[row];
      const double error = predictions.values[row] - target;
      real_rows += 1;
      targets += target;
      squares += target * target;
      errors += error * error;
    }
  }

  DeadNetworkCheck<T> dead_network;
  // These are the sums of a regression.
  double real_rows = 0, targets = 0, squares = 0, errors = 0;
};

// Answers a task with kFinalLoss.
template <typename T>
absl::StatusOr<TrainResult> ScoreLastModel(
    const BuiltinTrainerOptions<T>& options, const TrainTask& task,
    absl::Span<const T> w) {
  LastModelSink<T> sink(options.train.All());
  PARLEY_ASSIGN_OR_RETURN(const double loss,
                          TrainingLoss<T>(options, task, w, &sink));
  // A linear model has no more than a weight and a bias.
  if (options.model->spec().tensors().size() > 2) {
    PARLEY_RETURN_IF_ERROR(sink.dead_network.Verdict(loss));
  }
  const auto rows = static_cast<double>(options.train.rows());
  TrainResult result = {.examples = rows, .metrics = {{kFinalLoss, loss}}};
  if (sink.real_rows == rows && std::isfinite(sink.errors)) {
    result.metrics[kTargetMean] = sink.targets / rows;
    result.metrics[kTargetSquare] = sink.squares / rows;
    result.metrics[kSquaredError] = sink.errors / rows;
  }
  WeighRows(options.loss_classes, task, result);
  return result;
}

}  // namespace parley

#endif  // PARLEY_CLIENT_SDK_LAST_MODEL_H_

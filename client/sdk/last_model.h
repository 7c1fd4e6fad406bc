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

template <typename T>
struct CorrelationSink final : PredictionSink<T> {
  void Take(const Predictions<T>& predictions) override {
    if (predictions.width != 2) return;
    for (int64_t row = 0; row < predictions.rows; ++row) {
      if (std::isnan(predictions.target[row])) continue;
      const double risk = predictions.values[2 * row + 1];
      rows += 1;
      risks += risk;
      squares += risk * risk;
      if (predictions.target[row] <= 0) continue;
      ones += 1;
      risks_of_ones += risk;
    }
  }

  double Gap() const {
    return risks_of_ones / ones - (risks - risks_of_ones) / (rows - ones);
  }

  // It is 0 if the risks are equal, as those of an untrained model may be.
  double Correlation() const {
    const double spread = squares - risks * risks / rows;
    if (!(spread > 1e-12 * squares)) return 0;
    return (risks_of_ones - risks * ones / rows) /
           std::sqrt(spread * (ones - ones * ones / rows));
  }

  double rows = 0, risks = 0, squares = 0, ones = 0, risks_of_ones = 0;
};

// Answers a task with kClassCorrelation.
template <typename T>
absl::StatusOr<TrainResult> CorrelateWithClasses(
    const BuiltinTrainerOptions<T>& options, const TrainTask& task,
    absl::Span<const T> w) {
  if (options.model->target_kind() == TargetKind::kReal) return TrainResult{};
  CorrelationSink<T> sink;
  PARLEY_RETURN_IF_ERROR(TrainingLoss<T>(options, task, w, &sink).status());
  if (sink.ones == 0 || sink.ones == sink.rows) return TrainResult{};
  return TrainResult{.examples = sink.rows,
                     .metrics = {{kClassCorrelation, sink.Correlation()},
                                 {kClassGap, sink.Gap()}}};
}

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

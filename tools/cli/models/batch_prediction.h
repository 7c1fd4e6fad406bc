// Collects and checks one model's predictions for a batch.
#ifndef PARLEY_TOOLS_CLI_MODELS_BATCH_PREDICTION_H_
#define PARLEY_TOOLS_CLI_MODELS_BATCH_PREDICTION_H_

#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/status_macros.h"
#include "common/measures/pooled_predictions.h"
#include "common/model/model.h"

namespace parley {

// The batch must have at least one row, and the model must have checked it.
template <typename T>
absl::StatusOr<PooledPredictions> PredictBatch(
    const Model<T>& model, const ParameterVector& parameters,
    const Batch<T>& batch, Workspace<T>& workspace) {
  struct Sink final : PredictionSink<T> {
    void Take(const Predictions<T>& some) override { all.Append(some); }
    PooledPredictions all;
  } sink;
  model.Evaluate(parameters.As<T>(), batch, workspace, &sink);
  PARLEY_RETURN_IF_ERROR(workspace.TakeFailure());
  if (sink.all.mean().rows != batch.rows) {
    return absl::FailedPreconditionError(
        "models with several targets per row are not supported; write an .onnx "
        "file with parley model export and predict with ONNX Runtime");
  }
  return std::move(sink.all);
}

inline absl::Status CheckMeasurable(const PooledPredictions& said) {
  const Predictions<double> mean = said.mean();
  if (std::none_of(mean.target, mean.target + mean.rows,
                   [](double y) { return std::isnan(y); })) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      "cannot evaluate an ensemble: --ensemble needs a model trained with a "
      "standard loss, such as cross-entropy or MSE, and a plain label in "
      "every row (no soft or ignored labels); evaluate without --ensemble");
}

inline absl::Status CheckFinite(const PooledPredictions& said) {
  const Predictions<double> mean = said.mean();
  if (std::all_of(mean.values, mean.values + mean.rows * mean.width,
                  [](double x) { return std::isfinite(x); })) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      "a prediction is not finite: the data has values that are too large "
      "for the model, or training diverged");
}

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_MODELS_BATCH_PREDICTION_H_

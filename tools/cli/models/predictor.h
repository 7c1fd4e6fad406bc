// Prediction and evaluation with a trained model or an ensemble.
#ifndef PARLEY_TOOLS_CLI_MODELS_PREDICTOR_H_
#define PARLEY_TOOLS_CLI_MODELS_PREDICTOR_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/measures/model_measures.h"
#include "modules/tables/cli/unlabelled_rows.h"
#include "tools/cli/models/ensemble_source.h"
#include "tools/cli/models/posterior.h"
#include "tools/shared/model_source.h"

namespace parley {

// Describes the arguments in the help of `parley predict` and `evaluate`.
inline constexpr char kDataToPredict[] =
    "MODEL is a run folder, a coordinator's HOST:PORT, or a .safetensors\n"
    "file from a run. DATA is a CSV file, a folder of pictures, or a data\n"
    "source as for parley-client --data.\n";

// Passes `write` a CSV header and a line per row: the input columns (for a CSV
// file), the prediction and the class probabilities. Returns FailedPrecondition
// if the model has no description, InvalidArgument if the data does not fit it.
absl::Status Predict(const SourcedModel& model, const DataToPredict& data,
                     absl::FunctionRef<absl::Status(absl::string_view)> write);
// Like the above, but writes the members' mean prediction, with their
// disagreement (see PooledPredictions) as the last column. With a posterior,
// uses its samples instead, and describes them on standard error.
absl::Status Predict(const SourcedEnsemble& ensemble,
                     const PosteriorOptions& options, const DataToPredict& data,
                     absl::FunctionRef<absl::Status(absl::string_view)> write);

// Like Predict, but writes only the features that the trees get, named as in
// the export for XGBoost. A missing value is an empty cell. Returns
// InvalidArgument for other models.
absl::Status WriteFeatures(
    const SourcedModel& model, DataToPredict data,
    absl::FunctionRef<absl::Status(absl::string_view)> write);

struct Evaluated {
  int64_t rows = 0;
  std::map<std::string, double> numbers;  // the loss and the other measures
  // Those of `rows` whose class the model lacks. They count as wrong in the
  // accuracy, and not at all in the other numbers.
  int64_t unknown_rows = 0;
};
// Evaluates the model on labelled rows. Fails as Predict does.
absl::StatusOr<Evaluated> Evaluate(const SourcedModel& model,
                                   const DataToPredict& data);

struct EvaluatedEnsemble {
  int64_t rows = 0;
  int64_t unfamiliar_rows = 0;
  // The UncertaintyMeasures of the members' mean prediction, of the model with
  // their mean parameters, and of a single member on average.
  std::map<std::string, double> ensemble, mean_model, single_peer;
  // The same of the posterior's samples, and of the mean model with the fitted
  // temperature. Empty if `fit`, or its temperature, is not set.
  std::map<std::string, double> posterior, temperature;
  std::optional<PosteriorFit> fit;
};
// `unfamiliar` names out-of-distribution rows in the form of `data.data`, or is
// empty. These rows need no target. Fails as Predict does, and with
// InvalidArgument if the held-out rows are the evaluated ones.
absl::StatusOr<EvaluatedEnsemble> Evaluate(const SourcedEnsemble& ensemble,
                                           const PosteriorOptions& options,
                                           const DataToPredict& data,
                                           const std::string& unfamiliar);

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_MODELS_PREDICTOR_H_

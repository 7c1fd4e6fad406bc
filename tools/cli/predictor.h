// What a trained model, or an ensemble of them, says of rows.
#ifndef PARLEY_TOOLS_CLI_PREDICTOR_H_
#define PARLEY_TOOLS_CLI_PREDICTOR_H_

#include <cstdint>
#include <map>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/measures/model_measures.h"
#include "tools/cli/ensemble_source.h"
#include "tools/cli/model_source.h"
#include "tools/cli/unlabelled_rows.h"

namespace parley {

// For help pages.
inline constexpr char kDataToPredict[] =
    "DATA is a CSV file, or a word as parley-client --data takes it. MODEL is "
    "a run's\nfolder or coordinator, or a .safetensors file of a run.\n";

// Writes a line of CSV for each row and one before them: what the model says,
// the probability of each class, and before that, of a CSV file, its own
// columns. FailedPrecondition: nothing says what the model is. InvalidArgument:
// the data does not go with it.
absl::Status Predict(const SourcedModel& model, const DataToPredict& data,
                     absl::FunctionRef<absl::Status(absl::string_view)> write);
// The same of the members' mean prediction, with their disagreement
// (PooledPredictions) as the last column.
absl::Status Predict(const SourcedEnsemble& ensemble, const DataToPredict& data,
                     absl::FunctionRef<absl::Status(absl::string_view)> write);

struct Evaluated {
  int64_t rows = 0;
  std::map<std::string, double> numbers;  // the loss and the other measures
};
// Of rows that have a target. Errors as Predict.
absl::StatusOr<Evaluated> Evaluate(const SourcedModel& model,
                                   const DataToPredict& data);

struct EvaluatedEnsemble {
  int64_t rows = 0;
  int64_t unfamiliar_rows = 0;
  // As UncertaintyMeasures has them: of the members' mean prediction, of the
  // model with their mean parameters, and the mean of each member's own.
  std::map<std::string, double> ensemble, mean_model, single_peer;
};
// `unfamiliar` is as DataToPredict::data and needs no target; empty: there are
// no such rows. Errors as Predict.
absl::StatusOr<EvaluatedEnsemble> Evaluate(const SourcedEnsemble& ensemble,
                                           const DataToPredict& data,
                                           const std::string& unfamiliar);

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_PREDICTOR_H_

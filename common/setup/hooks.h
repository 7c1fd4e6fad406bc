// What modules add to loading a run and to building its data and its model.
#ifndef PARLEY_COMMON_SETUP_HOOKS_H_
#define PARLEY_COMMON_SETUP_HOOKS_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "common/base/hooks.h"
#include "common/base/json.h"
#include "common/base/warning.h"
#include "common/config/model_options.h"
#include "common/config/workload.h"
#include "common/data/dataset.h"
#include "common/data/row_shapes.h"
#include "common/data/source.h"
#include "common/files/safetensors.h"
#include "common/model/model.h"
#include "common/setup/central_evaluator.h"
#include "parley/v1/run.pb.h"

namespace parley {

// What one site sends and receives in a round of sums.
struct SumTraffic {
  int64_t bytes_down = 0;
  int64_t bytes_up = 0;
  int sums = 1;  // Each takes a round trip.
  // Whether the tasks have the whole model, and not only what is new in it.
  bool training_has_model = true;
  bool evaluation_has_model = true;
};

// A function is null if the workload does as training does, or cannot do it at
// all. Those that take parameters are for a model that `make_model` has made.
struct WorkloadModel {
  using Run = const v1::RunConfig&;
  using Parameters = absl::Span<const float>;

  // `model_bytes` is the size of the whole model on the wire.
  SumTraffic (*traffic)(Run, int64_t model_bytes) = nullptr;
  absl::StatusOr<std::unique_ptr<Model<float>>> (*make_model)(
      Run, const DataFacts&) = nullptr;
  std::unique_ptr<CentralEvaluator> (*make_evaluator)(
      Run, Dataset<float> test) = nullptr;
  // Returns an error unless the parameters of a file are safe to predict with.
  absl::Status (*check_parameters)(Run, Parameters) = nullptr;
  // These return the model as a .json file, and the names of that file's
  // inputs.
  absl::StatusOr<std::string> (*to_json)(Run, Parameters, FileNotes) = nullptr;
  std::vector<std::string> (*feature_names)(Run) = nullptr;
};

struct SetupHooks {
  using Run = const v1::RunConfig&;
  using Texts = std::vector<std::string>;

  WorkloadTable<WorkloadModel> workloads;
  // Completes a run from its study's plan, before anything else is filled in.
  Hook<void(v1::RunConfig&)> apply_plan;
  // Checks the number of features, once the data has determined it.
  Hook<absl::Status(Run, int64_t features)> check_features;
  // Returns the result of `describe` for data.train.
  Hook<absl::StatusOr<Json>(Run)> describe_train;

  // For runs with model.exported.
  struct {
    // Checks the file, and copies its hash, sizes and inputs into the run.
    Hook<absl::Status(v1::RunConfig*)> complete;
    Hook<absl::StatusOr<std::unique_ptr<Model<float>>>(const std::string& path)>
        make;
    // `scaled` says that the source has turned integers into floats.
    Hook<absl::Status(const std::string& path, const RowShapes&, bool scaled)>
        check_layout;
    Hook<absl::Status(const v1::Model&, absl::Span<const std::string> classes,
                      absl::Span<const double> targets)>
        check_targets;
  } exported;

  // For data from tables.
  struct {
    // Returns what applies a data.prepare that has been fitted.
    Hook<std::shared_ptr<const FeatureMaker>(Run)> make_features;
    // Applies the run's filter, derived columns and formula to a reader.
    Hook<void(Run, CsvOptions&)> apply_question;
    // As ProbeData, for a run that has data.prepare. Returns nullopt unless it
    // fits that now.
    Hook<absl::StatusOr<std::optional<DataFacts>>(Run)> fit_preparation;
    // These order the classes as R does, and as the source and the formula
    // declare them.
    Hook<absl::Status(Run, const DataSource&, Texts& classes)> sort_classes;
    Hook<absl::Status(v1::RunConfig&)> put_reference_first;
    Hook<Warnings(Run)> train_warnings;  // About data.train.
  } tables;
};

inline WorkloadModel WorkloadModelOf(const v1::RunConfig& config) {
  return RowOf(HooksOf<SetupHooks>().workloads, WorkloadOf(config));
}

}  // namespace parley

#endif  // PARLEY_COMMON_SETUP_HOOKS_H_

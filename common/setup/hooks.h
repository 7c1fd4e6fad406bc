// What a workload's model is, what its rounds cost, and how it is exported.
#ifndef PARLEY_COMMON_SETUP_HOOKS_H_
#define PARLEY_COMMON_SETUP_HOOKS_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "common/config/model_options.h"
#include "common/config/workloads/list.h"
#include "common/data/dataset.h"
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

WorkloadModel WorkloadModelOf(const v1::RunConfig& config);

#define PARLEY_ROW(name) WorkloadModel name##Model();
PARLEY_WORKLOADS(PARLEY_ROW)
#undef PARLEY_ROW

}  // namespace parley

#endif  // PARLEY_COMMON_SETUP_HOOKS_H_

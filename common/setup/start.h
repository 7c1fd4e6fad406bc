// The parameters that a run begins with, as far as they need no earlier run.
#ifndef PARLEY_COMMON_SETUP_START_H_
#define PARLEY_COMMON_SETUP_START_H_

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/model/parameters.h"
#include "parley/v1/run.pb.h"

namespace parley {

// All take a configuration that is filled and checked, its facts stated
// (StateFacts).

// Of the run's model, LOCAL tensors included.
absl::StatusOr<ParameterSpec> ModelSpecOf(const v1::RunConfig& config);
// The same, given the Model::spec and Model::learned of the run's model.
absl::StatusOr<ParameterSpec> RunSpecOf(const v1::RunConfig& config,
                                        const ParameterSpec& model,
                                        int64_t learned);

// Without LOCAL tensors: drawn by seed, zeros, or from a .safetensors or .npz
// file. Any code of the file system; InvalidArgument: the file does not fit the
// model; FailedPrecondition: start is an earlier run or a checkpoint.
// With start.random.per_peer, the result also depends on the name `peer`.
absl::StatusOr<ParameterVector> StartOf(const v1::RunConfig& config,
                                        absl::string_view peer = "");

// Returns the values that the personal layers have in the model that is drawn
// by seed, or zeros with start.zeros. They are the same on every client.
absl::StatusOr<ParameterVector> UntrainedPersonalLayers(
    const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_COMMON_SETUP_START_H_

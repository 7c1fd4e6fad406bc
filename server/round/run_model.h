// The model that a run file describes: its spec, where it starts from, and how
// the coordinator evaluates it.
#ifndef PARLEY_SERVER_ROUND_RUN_MODEL_H_
#define PARLEY_SERVER_ROUND_RUN_MODEL_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "common/base/executor.h"
#include "common/model/parameters.h"
#include "common/setup/central_evaluator.h"
#include "parley/v1/run.pb.h"

namespace parley {

struct RunModel {
  ParameterSpec spec;     // with LOCAL tensors
  ParameterSpec shared;   // without them: what the coordinator has
  ParameterVector start;  // of `shared`
  std::unique_ptr<CentralEvaluator> evaluator;  // where evaluation.test_set
};

// `config` is filled and checked, its facts stated (StateFacts). With `start`
// false the parameters are zeros, for a checkpoint to fill. Any code of the
// file system; InvalidArgument: a file does not fit the model, or the data.
absl::StatusOr<RunModel> MakeRunModel(const v1::RunConfig& config, bool start,
                                      Executor* executor);

// Returns all initial parameters, with those of the personal layers. Errors are
// as above; InvalidArgument also if the saved model lacks the personal layers.
absl::StatusOr<ParameterVector> WholeStartOf(v1::RunConfig config);

// The last model of an earlier run: of its latest checkpoint, else its
// model.safetensors. NotFound: it has neither.
absl::StatusOr<ParameterVector> LoadRunModel(const std::string& folder,
                                             const ParameterSpec& spec);

// MatchEarlierModel for any kind of start, checkpoints included. Call it for a
// run that has not begun, before ProbeData.
absl::Status MatchStartModel(v1::RunConfig* config);

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_RUN_MODEL_H_

// The state that a client trains for itself alone: its personal layers, Ditto's
// personal model and its optimizer's moments.
#ifndef PARLEY_CLIENT_TASKS_PERSONAL_STATE_H_
#define PARLEY_CLIENT_TASKS_PERSONAL_STATE_H_

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/sdk/trainer.h"
#include "client/tasks/task_handler.h"
#include "common/model/parameters.h"

namespace parley {

// The name of the versioned state with the personal layers or Ditto's model.
inline constexpr char kPersonalState[] = "personal";

// All of these pass on the errors of the trainer and of the disk.

// Returns all parameters: the task's model with the client's LOCAL tensors.
absl::StatusOr<ParameterVector> WithLocalTensors(TaskInput& input);
// Keeps the LOCAL tensors that the task has trained.
absl::Status KeepLocalTensors(TaskInput& input, ParameterVector local);

// Calls the trainer. With local.keep_optimizer_state, the optimizer continues
// from the versioned state `name`, and its new state is stored. A trainer that
// KeepsOptimizerState is told the versions instead.
absl::StatusOr<TrainResult> TrainWithOptimizerState(
    TaskInput& input, TrainTask task, const std::string& name,
    ParameterVector& parameters);

// Saves `parameters` as the client's personal model, if it has a file for one.
void SavePersonalModel(const TaskInput& input,
                       const ParameterVector& parameters);

// Trains Ditto's personal model for the task's round.
absl::Status TrainDitto(TaskInput& input);
// Adds the personal model's loss and accuracy to `shared`, which is the
// evaluation of the task's model.
absl::Status EvaluateDitto(TaskInput& input, TrainResult& shared);

}  // namespace parley

#endif  // PARLEY_CLIENT_TASKS_PERSONAL_STATE_H_

#include "client/tasks/personal_state.h"

#include <cstdint>
#include <utility>

#include "common/base/status_macros.h"

namespace parley {

absl::StatusOr<ParameterVector> WithLocalTensors(TaskInput& input) {
  const Workbench& bench = input.bench;
  const ParameterVector* local =
      input.task.kind() == v1::TRAIN
          ? &bench.local.Before(input.task.task().round())
          : &bench.local.latest();
  ParameterVector versioned;
  if (bench.personal.versioned_layers) {
    versioned = ParameterVector(local->dtype(), local->elements());
    PARLEY_ASSIGN_OR_RETURN(const bool found,
                            input.ReadState(kPersonalState, versioned));
    local = found ? &versioned : &bench.local.latest();
  }
  return AssembleParameters(bench.spec, input.payloads[0], *local,
                            input.spares);
}

absl::Status KeepLocalTensors(TaskInput& input, ParameterVector local) {
  if (input.bench.personal.versioned_layers) {
    return input.WriteState(kPersonalState, std::move(local));
  }
  return input.bench.local.Keep(
      input.task.task().round(), std::move(local),
      [&input] { return WaitForDiskSpace(input.for_trainer); });
}

absl::StatusOr<TrainResult> TrainWithOptimizerState(
    TaskInput& input, TrainTask task, const std::string& name,
    ParameterVector& parameters) {
  Trainer& trainer = *input.bench.trainer;
  task.state_round = input.task.state_round();
  task.keep_state_rounds.assign(input.task.keep_state_rounds().begin(),
                                input.task.keep_state_rounds().end());
  if (trainer.KeepsOptimizerState()) {
    PARLEY_ASSIGN_OR_RETURN(TrainResult result,
                            trainer.Train(task, parameters));
    input.state_lost |= result.state_lost;
    return result;
  }
  const int64_t elements =
      input.bench.personal.optimizer_vectors * parameters.elements();
  if (elements == 0) return trainer.Train(task, parameters);

  OptimizerState state = {ParameterVector(parameters.dtype(), elements)};
  // The count is a state of its own, because float32 could not hold it.
  const std::string steps_name = name + "_steps";
  ParameterVector steps(DType::kFloat64, 1);
  PARLEY_ASSIGN_OR_RETURN(bool found, input.ReadState(steps_name, steps));
  if (found) {
    PARLEY_ASSIGN_OR_RETURN(found, input.ReadState(name, state.moments));
    if (!found) state.moments = ParameterVector(parameters.dtype(), elements);
  }
  const int64_t before =
      found ? static_cast<int64_t>(steps.As<double>()[0]) : 0;
  state.steps = before;
  task.optimizer_state = &state;
  PARLEY_ASSIGN_OR_RETURN(TrainResult result, trainer.Train(task, parameters));
  if (state.steps == before) {
    return absl::FailedPreconditionError(
        "local.keep_optimizer_state needs a trainer that updates "
        "TrainTask::optimizer_state");
  }
  steps.As<double>()[0] = static_cast<double>(state.steps);
  PARLEY_RETURN_IF_ERROR(input.WriteState(name, std::move(state.moments)));
  PARLEY_RETURN_IF_ERROR(input.WriteState(steps_name, std::move(steps)));
  return result;
}

void SavePersonalModel(const TaskInput& input,
                       const ParameterVector& parameters) {
  const auto& save = input.bench.personal.save;
  if (save && parameters.AllFinite()) {
    save(parameters, input.task.task().round());
  }
}

}  // namespace parley

// The client's side of Ditto (Li et al. 2021, algorithm 1). In each of its
// rounds, a client also takes its local steps v −= η·(∇F(v) + λ·(v − w)) on its
// personal model v, where w is the shared model that it has received. The first
// v is the first w. Nothing that the client sends in training depends on v.
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/tasks/personal_state.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/measures/personal_measures.h"
#include "common/wire/failure.h"

namespace parley {
namespace {

absl::StatusOr<ParameterVector> ReadDittoModel(TaskInput& input) {
  const ParameterVector& shared = input.payloads[0];
  ParameterVector own(shared.dtype(), shared.elements());
  PARLEY_ASSIGN_OR_RETURN(const bool found,
                          input.ReadState(kPersonalState, own));
  if (found) return own;
  return shared.Clone();
}

absl::Status TakeDittoSteps(TaskInput& input, ParameterVector& own) {
  TrainTask task = input.for_trainer;
  task.pull_towards = &input.payloads[0];
  task.pull = *input.bench.personal.ditto_pull;
  task.fraction = nullptr;  // The progress is that of the shared model.
  PARLEY_ASSIGN_OR_RETURN(
      const TrainResult result,
      TrainWithOptimizerState(input, task, "personal_optimizer", own));
  if (result.step_size > 0) return absl::OkStatus();
  return absl::FailedPreconditionError(
      "the trainer must apply TrainTask::pull_towards and report its "
      "step_size");
}

}  // namespace

absl::Status TrainDitto(TaskInput& input) {
  if (input.payloads[0].elements() != input.bench.spec.elements()) {
    return absl::InvalidArgumentError(
        "personal.ditto does not support models with LOCAL tensors");
  }
  PARLEY_ASSIGN_OR_RETURN(ParameterVector own, ReadDittoModel(input));
  absl::Status trained = TakeDittoSteps(input, own);
  if (absl::IsCancelled(trained)) return trained;
  if (!trained.ok()) {
    trained = WithText(trained,
                       absl::StrCat("the personal model of personal.ditto: ",
                                    trained.message(),
                                    "; a lower personal.ditto.pull may help"));
    if (!input.noised) return trained;
    // The failure depends on the data, so it must not show as a lost state.
    LogError("round ", input.for_trainer.round, ": ", trained.message());
    PARLEY_ASSIGN_OR_RETURN(own, ReadDittoModel(input));
  }
  SavePersonalModel(input, own);
  return input.WriteState(kPersonalState, std::move(own));
}

absl::Status EvaluateDitto(TaskInput& input, TrainResult& shared) {
  PARLEY_ASSIGN_OR_RETURN(const ParameterVector own, ReadDittoModel(input));
  PARLEY_ASSIGN_OR_RETURN(
      const TrainResult personal,
      input.bench.trainer->Evaluate(input.for_trainer, own));
  for (const auto& [name, value] : personal.metrics) {
    if (name == "loss") shared.metrics[kPersonalLoss] = value;
    if (name == "accuracy") shared.metrics[kPersonalAccuracy] = value;
  }
  return absl::OkStatus();
}

}  // namespace parley

// The client's side of every workload that computes its model from sums.
#include <utility>

#include "client/sdk/sum_trainer.h"
#include "client/tasks/failure_marks.h"
#include "client/tasks/task_handler.h"
#include "common/base/status_macros.h"

namespace parley {

absl::StatusOr<TaskOutput> HandleSums(TaskInput& input) {
  SumTrainer* const trainer = input.bench.trainer->AsSums();
  if (trainer == nullptr) {
    return Marked(absl::FailedPreconditionError(
                      "the coordinator asks for sums over the rows, which only "
                      "the built-in "
                      "trainer computes, in a run that announces them"),
                  kPublicMark);
  }
  // A needless model would disguise a question that has been answered before.
  if (trainer->takes_model() == input.payloads.empty()) {
    return InvalidRequest(
        "protocol error (a bug or a Parley version mismatch): the request for "
        "sums does not fit the run");
  }
  PARLEY_ASSIGN_OR_RETURN(
      SumAnswer answer,
      trainer->Answer({input.task,
                       input.payloads.empty() ? nullptr : input.payloads.data(),
                       input.for_trainer.cancelled}));
  TaskOutput output;
  const TrainResult& result = answer.result;
  output.answer.set_weight(result.examples);
  output.answer.mutable_scalars()->insert(result.metrics.begin(),
                                          result.metrics.end());
  output.answer.mutable_blobs()->insert(result.blobs.begin(),
                                        result.blobs.end());
  if (input.task.kind() == v1::TRAIN) output.answer.set_local_steps(1);
  if (answer.sums) {
    *output.answer.mutable_tally() = answer.sums->ToProto();
    output.sensitivity = answer.sensitivity;
    output.same_clients = answer.sensitivity == 0;
  }
  return output;
}

}  // namespace parley

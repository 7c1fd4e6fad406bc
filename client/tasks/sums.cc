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
    constexpr char kNoSums[] =
        "the coordinator asks for sums over the rows, which only the built-in "
        "trainer computes, in a run that announces them";
    return Marked(absl::FailedPreconditionError(kNoSums), kPublicMark);
  }
  v1::Tally tally;
  const bool packs = input.task.sum_bytes() > 0 && !input.masked;
  PARLEY_ASSIGN_OR_RETURN(
      SumAnswer answer,
      trainer->Answer({input.task,
                       input.payloads.empty() ? nullptr : input.payloads.data(),
                       input.for_trainer.cancelled, packs ? &tally : nullptr}));
  TaskOutput output;
  const TrainResult& result = answer.result;
  output.answer.set_weight(result.examples);
  output.answer.mutable_scalars()->insert(result.metrics.begin(),
                                          result.metrics.end());
  output.answer.mutable_blobs()->insert(result.blobs.begin(),
                                        result.blobs.end());
  if (input.task.kind() == v1::TRAIN) output.answer.set_local_steps(1);
  if (!answer.sums) return output;
  if (answer.sensitivity == 0 && input.masked) {
    output.tally_to_mask = *std::move(answer.sums);
  } else {
    tally.MergeFrom(answer.sums->ToProto());
    *output.answer.mutable_tally() = std::move(tally);
  }
  output.sensitivity = answer.sensitivity;
  // The difference of two exact sums would reveal a lost site or a new row.
  if (answer.sensitivity == 0) {
    output.same_clients = true;
    output.series = "rounds";
    output.rows_hash = trainer->rows_hash;
  }
  return output;
}

}  // namespace parley

#include "client/tasks/task_stage.h"

#include <algorithm>

#include "absl/algorithm/container.h"

namespace parley {

absl::StatusOr<TaskOutput> RunStages(TaskStages stages, TaskInput& input) {
  if (stages.empty()) return absl::InternalError("no stage computes the task");
  absl::StatusOr<TaskOutput> output = stages.back()->Run(
      input, [&] { return RunStages(stages.first(stages.size() - 1), input); });
  if (!output.ok()) return output;
  input.local_steps =
      std::max<int64_t>(input.local_steps, output->answer.local_steps());
  if (input.state_lost && !HasPrivateStage(stages)) {
    output->answer.set_state_lost(true);
  }
  return output;
}

bool HasPrivateStage(TaskStages stages) {
  return absl::c_any_of(stages, [](auto& stage) { return stage->IsPrivate(); });
}

}  // namespace parley

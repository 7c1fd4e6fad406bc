// The interface of the stages through which a client computes a task's result.
#ifndef PARLEY_CLIENT_TASKS_TASK_STAGE_H_
#define PARLEY_CLIENT_TASKS_TASK_STAGE_H_

#include <memory>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "client/tasks/task_handler.h"

namespace parley {

// A run has an ordered list of stages (client/stages/stage_table.h). A result
// passes through them from first to last, and only the output of the last one
// leaves the client. Each stage asks the earlier ones for their result, so it
// can also change their input, or refuse a task before any training.
//
// Every stage keeps these rules:
//  - State that later updates depend on is stored with TaskInput::WriteState.
//    It is committed if the update counts, and is discarded otherwise.
//  - A stage that spends privacy budget charges the ledger before it returns a
//    result. The charge stays even if a later stage fails.
//  - A stage fails closed. If it cannot process a task or a result, it returns
//    an error and not the earlier stages' result. It may pass on only results
//    that its setting does not apply to, as compression does with evaluations.
//  - Vectors are changed in place or moved, and unused ones go to input.spares.
//
// The stages belong to the run's Workbench, and run one task at a time.
class TaskStage {
 public:
  // Runs the earlier stages on the same TaskInput. Call it at most once.
  using Earlier = absl::FunctionRef<absl::StatusOr<TaskOutput>()>;

  virtual ~TaskStage() = default;

  // Returns the result after this stage. It is called for every kind of task.
  virtual absl::StatusOr<TaskOutput> Run(TaskInput& input, Earlier earlier) = 0;

  // Returns whether the stage hides the client's own result from the
  // coordinator. Nothing that depends on the data may be added after it.
  virtual bool IsPrivate() const { return false; }
};

using TaskStages = absl::Span<const std::shared_ptr<TaskStage>>;

// Returns the result of the last stage, or Internal if there are no stages. A
// lost state is reported in the result up to the first private stage.
absl::StatusOr<TaskOutput> RunStages(TaskStages stages, TaskInput& input);

bool HasPrivateStage(TaskStages stages);

}  // namespace parley

#endif  // PARLEY_CLIENT_TASKS_TASK_STAGE_H_

#include "client/tasks/task_handler.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "common/wire/protocol.h"

namespace parley {

bool TaskInput::WaitForDiskSpace() const {
  absl::SleepFor(absl::Seconds(1));
  return !*for_trainer.cancelled;
}

absl::StatusOr<TaskHandler> FindTaskHandler(const v1::Task& task) {
  struct Row {
    v1::TaskKind kind;
    std::vector<std::string> payloads;
    TaskHandler handler;
    bool question = false;
  };
  static const auto& table = *new std::vector<Row>{
      {v1::TRAIN, {kModelPayload}, HandleTraining},
      {v1::TRAIN, {kModelPayload}, HandleNewton, /*question=*/true},
      {v1::TRAIN, {kModelPayload, kControlPayload}, HandleScaffold},
      {v1::EVALUATE, {kModelPayload}, HandleEvaluation}};
  std::vector<std::string> names;
  for (const v1::Payload& payload : task.payloads()) {
    names.push_back(payload.name());
  }
  for (const Row& row : table) {
    if (row.kind == task.kind() && row.payloads == names &&
        row.question != task.question().empty()) {
      return row.handler;
    }
  }
  return absl::InvalidArgumentError(
      absl::StrCat("this client does not support the coordinator's request, "
                   "which has the inputs {",
                   absl::StrJoin(names, ", "),
                   "}; use the same Parley version as the coordinator"));
}

}  // namespace parley

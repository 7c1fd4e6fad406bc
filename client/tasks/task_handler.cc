#include "client/tasks/task_handler.h"

#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "common/base/log.h"
#include "common/wire/protocol.h"

namespace parley {

bool WaitForDiskSpace(const TrainTask& task) {
  absl::SleepFor(absl::Seconds(1));
  return task.cancelled == nullptr || !*task.cancelled;
}

absl::StatusOr<bool> TaskInput::ReadState(const std::string& name,
                                          ParameterVector& values) {
  if (task.state_round() == 0) return false;
  const absl::Status read = bench.state.Read(name, task.state_round(), values);
  if (read.ok()) return true;
  if (!absl::IsNotFound(read) && !absl::IsDataLoss(read)) return read;
  LogWarning("this client's state '", name, "' of round ", task.state_round(),
             " is lost, and starts anew: ", read.message());
  state_lost = true;
  return false;
}

absl::Status TaskInput::WriteState(const std::string& name,
                                   ParameterVector values) {
  return bench.state.Write(name, task.task().round(), std::move(values),
                           [this] { return WaitForDiskSpace(for_trainer); });
}

void TaskInput::DropOldStates() {
  std::set<int64_t> keep(task.keep_state_rounds().begin(),
                         task.keep_state_rounds().end());
  keep.insert(task.state_round());
  keep.insert(task.task().round());  // It may have been trained ahead.
  bench.state.KeepOnly(keep);
}

absl::StatusOr<TaskHandler> FindTaskHandler(const v1::Task& task) {
  struct Row {
    v1::TaskKind kind;
    std::vector<std::string> payloads;
    TaskHandler handler;
    bool question = false;
  };
  using Result = TaskHandler::Result;
  static const auto& table = *new std::vector<Row>{
      {v1::TRAIN, {kModelPayload}, {Result::kUpdate, HandleTraining}},
      {v1::TRAIN,
       {kModelPayload},
       {Result::kSums, HandleSums},
       /*question=*/true},
      {v1::TRAIN,
       {kModelPayload, kControlPayload},
       {Result::kOther, HandleScaffold}},
      {v1::MESSAGE,
       {kMessagePayload},
       {Result::kOther, HandleMessage},
       /*question=*/true},
      {v1::MESSAGE, {}, {Result::kOther, HandleMessage}, /*question=*/true},
      {v1::TRAIN, {}, {Result::kSums, HandleSums}, /*question=*/true},
      {v1::EVALUATE, {}, {Result::kOther, HandleSums}, /*question=*/true},
      {v1::EVALUATE, {kModelPayload}, {Result::kEvaluation, HandleEvaluation}}};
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

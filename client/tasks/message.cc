// The client's side of a run with `messages`.
#include <memory>
#include <string>
#include <utility>

#include "client/sdk/message_responder.h"
#include "client/tasks/task_handler.h"
#include "common/base/status_macros.h"
#include "common/wire/coded_payload.h"

namespace parley {

absl::StatusOr<TaskOutput> HandleMessage(TaskInput& input) {
  MessageResponder* const responder = input.bench.trainer->AsResponder();
  if (responder == nullptr) {
    return absl::FailedPreconditionError(
        "this client runs no app that replies to messages");
  }
  PARLEY_ASSIGN_OR_RETURN(
      std::string reply,
      responder->Reply(input.for_trainer, input.task.question(),
                       input.message));
  if (reply.empty()) return absl::InternalError("the app's reply is empty");
  TaskOutput output;
  output.answer.set_weight(1);
  *output.answer.add_payloads() = MessagePayload(reply.size());
  output.coded = std::make_shared<const std::string>(std::move(reply));
  return output;
}

}  // namespace parley

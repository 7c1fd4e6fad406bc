// The client's side of model.trees: the sums that a question asks for, and the
// evaluation of the trees that it has followed.
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/tasks/failure_marks.h"
#include "client/tasks/task_handler.h"
#include "common/base/status_macros.h"
#include "common/measures/model_measures.h"
#include "common/trees/grower.h"
#include "common/trees/tree_trainer.h"

namespace parley {
namespace {

absl::Status OfTreeRequest(const absl::Status& status) {
  if (absl::IsNotFound(status)) return Marked(status, kPublicMark);
  return InvalidRequest(absl::StrCat(
      "protocol error (a bug or a Parley version mismatch): the request of "
      "model.trees is invalid: ",
      status.message()));
}

absl::Status EvaluateTrees(const TreeTrainer& trainer,
                           v1::UpdateReady& answer) {
  MeasureSink<float> sink;
  const EvalSums sums = trainer.Evaluate(trainer.measures() ? &sink : nullptr);
  if (sums.examples == 0) {
    return absl::UnimplementedError(
        "this client has no held-out rows to evaluate on (data.held_out)");
  }
  const auto metrics = LossAndAccuracy(sums, trainer.settings().classes == 0
                                                 ? TargetKind::kReal
                                                 : TargetKind::kClass);
  answer.set_weight(sums.examples);
  answer.mutable_scalars()->insert(metrics.begin(), metrics.end());
  if (trainer.measures() && sums.measurable) {
    (*answer.mutable_blobs())[kMeasuresBlob] = sink.measures.ToBytes();
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<TaskOutput> HandleTrees(TaskInput& input) {
  TreeTrainer* const trainer = input.bench.trainer->AsTrees();
  v1::TreeQuestion question;
  v1::TreeHistory history;
  if (trainer == nullptr || !question.ParseFromString(input.task.question()) ||
      !history.ParseFromString(input.task.history())) {
    return OfTreeRequest(absl::InvalidArgumentError("it does not fit the run"));
  }
  const absl::Status followed = trainer->Follow(history, question.digest());
  if (!followed.ok()) return OfTreeRequest(followed);
  TaskOutput output;
  const bool trains = input.task.kind() == v1::TRAIN;
  if (!trains) PARLEY_RETURN_IF_ERROR(EvaluateTrees(*trainer, output.answer));
  if (trains || question.has_round()) {
    const absl::StatusOr<Tally> sums = trainer->Sum(question);
    if (!sums.ok()) return OfTreeRequest(sums.status());
    *output.answer.mutable_tally() = sums->ToProto();
    if (trainer->settings().privacy) {
      output.sensitivity = kClippedUnits / kCountScale;
    } else {
      output.same_clients = true;
    }
  }
  if (!trains) return output;
  output.answer.set_weight(static_cast<double>(trainer->rows()));
  output.answer.set_local_steps(1);
  if (const std::optional<double> loss = trainer->loss()) {
    (*output.answer.mutable_scalars())["loss"] = *loss;
  }
  return output;
}

}  // namespace parley

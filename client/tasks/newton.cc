// The client's side of local.newton: the derivatives at the round's model.
#include <cmath>

#include "client/sdk/likelihood_trainer.h"
#include "client/tasks/task_handler.h"
#include "parley/v1/fit.pb.h"

namespace parley {

absl::StatusOr<TaskOutput> HandleNewton(TaskInput& input) {
  LikelihoodTrainer* const trainer = input.bench.trainer->AsLikelihood();
  if (trainer == nullptr) {
    return absl::FailedPreconditionError(
        "the coordinator asks for a gradient and a Hessian, which only the "
        "built-in trainer computes, in a run with local.newton");
  }
  const int64_t terms = trainer->shape().terms();
  const ParameterVector& model = input.payloads[0];
  v1::FitQuestion question;
  if (!question.ParseFromString(input.task.question()) ||
      question.terms() != terms || model.dtype() != DType::kFloat64 ||
      model.elements() < terms || !model.AllFinite()) {
    return absl::InvalidArgumentError(
        "protocol error (a bug or a Parley version mismatch): the request of "
        "local.newton does not match the run's model");
  }
  const Derivatives derivatives =
      trainer->Differentiate(model.As<double>().first(terms));
  const auto rows = static_cast<double>(derivatives.rows);
  TaskOutput output;
  output.answer.set_weight(rows);
  output.answer.set_local_steps(1);
  *output.answer.mutable_tally() = TallyDerivatives(derivatives).ToProto();
  // A step that overshoots must not fail the task, or change the shape of a
  // secure sum.
  constexpr double kMaxLoss = 1e100;
  const double loss = 0 - derivatives.log_likelihood / rows;
  (*output.answer.mutable_scalars())["loss"] =
      std::abs(loss) < kMaxLoss ? loss : kMaxLoss;
  return output;
}

}  // namespace parley

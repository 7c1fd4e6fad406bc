// The client's side of local.newton: the derivatives at the round's model,
// or the answers to the requests of the analyses that follow the fit.
#include <algorithm>
#include <cmath>

#include "client/sdk/likelihood_trainer.h"
#include "client/tasks/task_handler.h"
#include "parley/v1/fit.pb.h"

namespace parley {
namespace {

// A site answers only what the run's settings, and so its approval, announce.
bool AreAnnounced(const v1::FitQuestion& question, const FitShape& shape) {
  const auto is_announced = [&shape](const v1::FitRequest& request) {
    const auto kind = request.kind();
    const bool timed =
        kind == v1::FitRequest::TIMES || kind == v1::FitRequest::SQUARED_TIMES;
    return (kind == v1::FitRequest::DERIVATIVES ||
            (kind == v1::FitRequest::GRADIENT_PRODUCTS && shape.robust) ||
            (timed && shape.hazards_test != FitShape::TimeScale::kNone)) &&
           request.coefficients_size() == shape.terms() &&
           std::ranges::all_of(request.coefficients(),
                               [](double x) { return std::isfinite(x); });
  };
  return question.requests_size() <= shape.requests &&
         std::ranges::all_of(question.requests(), is_announced);
}

}  // namespace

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
      model.elements() < terms || !model.AllFinite() ||
      !AreAnnounced(question, trainer->shape())) {
    return absl::InvalidArgumentError(
        "protocol error (a bug or a Parley version mismatch): the request of "
        "local.newton does not match the run's model");
  }
  const auto coefficients = model.As<double>().first(terms);
  const bool fitting = question.requests().empty();
  const Derivatives derivatives =
      fitting
          ? trainer->Differentiate(coefficients, v1::FitRequest::DERIVATIVES)
          : trainer->ValueAt(coefficients);
  Tally tally = fitting ? TallyDerivatives(derivatives) : Tally();
  int part = 0;
  for (const v1::FitRequest& request : question.requests()) {
    if (input.for_trainer.cancelled != nullptr &&
        *input.for_trainer.cancelled) {
      return absl::CancelledError("the task was cancelled");
    }
    const Derivatives answer =
        trainer->Differentiate(request.coefficients(), request.kind());
    tally.entries().merge(TallyDerivatives(answer, ++part).entries());
  }
  const auto rows = static_cast<double>(derivatives.rows);
  TaskOutput output;
  output.answer.set_weight(rows);
  output.answer.set_local_steps(1);
  *output.answer.mutable_tally() = tally.ToProto();
  // A step that overshoots must not fail the task, or change the shape of a
  // secure sum.
  constexpr double kMaxLoss = 1e100;
  const double loss = 0 - derivatives.log_likelihood / rows;
  (*output.answer.mutable_scalars())["loss"] =
      std::abs(loss) < kMaxLoss ? loss : kMaxLoss;
  return output;
}

}  // namespace parley

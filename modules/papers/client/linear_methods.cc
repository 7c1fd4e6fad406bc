// The local methods of arXiv 2412.07971, for a linear model without a bias.
#include <cmath>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "client/sdk/local_method.h"
#include "common/base/random.h"
#include "common/base/status_macros.h"
#include "common/model/direction.h"
#include "modules/papers/analysis/exact_prox.h"
#include "modules/papers/analysis/margin_descent.h"
#include "modules/papers/analysis/signed_rows.h"
#include "modules/papers/analysis/span_steps.h"
#include "tools/modules/table.h"

namespace parley {
namespace {

constexpr char kLogLoss[] = "log_loss";

// The model must be linear and have no bias.
double MeanLogLoss(MarginLoss loss, const SignedRows& rows,
                   absl::Span<const double> w) {
  const std::vector<double> shares(rows.rows(),
                                   1 / static_cast<double>(rows.rows()));
  return LogLoss(loss, rows.Margins(w), shares);
}

// GD or SGD that also reports the log-loss. It works in the span of the rows if
// that is cheaper than the `plain` steps.
class LinearSteps final : public LocalMethod<double> {
 public:
  LinearSteps(BuiltinTrainerOptions<double> options, SignedRows rows,
              std::unique_ptr<LocalMethod<double>> plain)
      : options_(std::move(options)),
        rows_(std::move(rows)),
        plain_(std::move(plain)) {
    if (SpanSteps::Suits(rows_, options_.solver))
      in_span_.emplace(rows_, *options_.margin_loss, options_.solver);
  }

  int64_t PlannedSteps() const override { return plain_->PlannedSteps(); }

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    absl::Span<double> w) override {
    const double log_loss = MeanLogLoss(*options_.margin_loss, rows_, w);
    const bool in_span =
        in_span_ && task.gradient_correction == nullptr &&
        (options_.solver.full_batch || task.min_batch_rows == 1);
    auto result = in_span ? TrainInSpan(task, w) : plain_->Train(task, w);
    if (result.ok()) result->metrics[kLogLoss] = log_loss;
    return result;
  }

 private:
  absl::StatusOr<TrainResult> TrainInSpan(const TrainTask& task,
                                          absl::Span<double> w) {
    const int64_t steps = PlannedSteps();
    PARLEY_ASSIGN_OR_RETURN(const double step_size,
                            TaskStepSize(options_, task, steps));
    Rng rng(options_.seed, task.client, task.round, "batches");
    int64_t taken = 0;
    const auto keep_going = [&] { return GoesOn(task, taken++, steps); };
    PARLEY_ASSIGN_OR_RETURN(const LocalResult local,
                            in_span_->Take(step_size, rng, w, keep_going));
    auto result = ResultOfSteps<double>(local, rows_.rows(), step_size, w);
    if (result.ok()) result->step_size = step_size;
    return result;
  }

  const BuiltinTrainerOptions<double> options_;
  const SignedRows rows_;
  const std::unique_ptr<LocalMethod<double>> plain_;
  std::optional<SpanSteps> in_span_;
};

// GD on the margins of a linear model without a bias.
class MarginSteps final : public LocalMethod<double> {
 public:
  MarginSteps(BuiltinTrainerOptions<double> options, SignedRows rows,
              bool in_span)
      : options_(std::move(options)),
        rows_(rows.rows()),
        descent_(std::move(rows), *options_.margin_loss, in_span) {}

  int64_t PlannedSteps() const override { return options_.solver.steps; }

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    absl::Span<double> w) override {
    const int64_t steps = options_.solver.steps;
    PARLEY_ASSIGN_OR_RETURN(const double step_size,
                            TaskStepSize(options_, task, steps));
    double log_step_size = std::log(step_size);
    if (options_.loss_normalised) {
      // This round's loss is not known yet, so this is the previous round's.
      // While the loss falls, that can only make the step smaller.
      const auto f = task.values.find(kLogLoss);
      if (f == task.values.end() || !std::isfinite(f->second)) {
        return absl::InvalidArgumentError(
            "protocol error (is the coordinator a different Parley version?): "
            "the coordinator sent no log_loss, which "
            "local.step_size.loss_normalised requires");
      }
      log_step_size -= f->second;
    }
    PARLEY_ASSIGN_OR_RETURN(
        const MarginDescentResult descended,
        descent_.Run(log_step_size, steps, w, [&task, steps](int64_t done) {
          return GoesOn(task, done, steps);
        }));
    PARLEY_ASSIGN_OR_RETURN(
        TrainResult result,
        ResultOfSteps<double>(descended.local, rows_, step_size, w));
    result.metrics[kLogLoss] = descended.log_loss;
    return result;
  }

 private:
  const BuiltinTrainerOptions<double> options_;
  const int64_t rows_;
  MarginDescent descent_;
};

// The local problem's solution, without steps.
class ProxSolve final : public LocalMethod<double> {
 public:
  ProxSolve(SignedRows rows, const ExactProxOptions& options)
      : prox_(std::move(rows), options) {}

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    absl::Span<double> w) override {
    TrainResult result;
    result.examples = static_cast<double>(prox_.rows().rows());
    result.metrics[kLogLoss] =
        MeanLogLoss(MarginLoss::kExponential, prox_.rows(), w);
    PARLEY_RETURN_IF_ERROR(prox_.Solve(
        w, [&task] { return task.cancelled == nullptr || !*task.cancelled; }));
    result.local_steps = prox_.epochs();
    return result;
  }

 private:
  ExactProx prox_;
};

absl::StatusOr<std::unique_ptr<LocalMethod<double>>> MakeLinearMethod(
    const BuiltinTrainerOptions<double>& options) {
  std::optional<SignedRows> rows;
  if (options.exact_prox || options.margin_loss) {
    PARLEY_ASSIGN_OR_RETURN(rows, SignedRows::Create(options.train));
  }
  if (options.exact_prox) {
    return std::make_unique<ProxSolve>(*std::move(rows), *options.exact_prox);
  }
  const bool by_margins = options.margin_loss && IsPlainDescent(options.solver);
  if (options.loss_normalised && !by_margins) {
    return absl::InvalidArgumentError(
        "local.step_size.loss_normalised requires plain gradient descent (gd) "
        "on a logistic model with no bias, without "
        "momentum, weight_decay, proximal, clip_norm or adam_w");
  }
  if (by_margins && !options.corrected) {
    const bool in_span = SpanIsCheaper(*rows);
    if (options.loss_normalised || in_span) {
      return std::make_unique<MarginSteps>(options, *std::move(rows), in_span);
    }
  }
  BuiltinTrainerOptions<double> plain = options;
  plain.margin_loss.reset();
  PARLEY_ASSIGN_OR_RETURN(auto steps, MakeLocalMethod(plain));
  return std::make_unique<LinearSteps>(options, *std::move(rows),
                                       std::move(steps));
}

}  // namespace

void PapersModule::AddTo(TrainerHooks& hooks) {
  hooks.make_linear_method = MakeLinearMethod;
}

}  // namespace parley

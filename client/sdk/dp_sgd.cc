#include "client/sdk/dp_sgd.h"

#include <algorithm>
#include <cmath>
#include <string>

#include "client/sdk/local_method.h"
#include "client/sdk/units.h"
#include "common/base/status_macros.h"
#include "common/kernels/kernels.h"
#include "common/model/clipped_sum.h"

namespace parley {
namespace {

// The two streams of a key. They are separate so that the noise does not depend
// on how many words the batches have taken.
constexpr char kBatchStream[] = "dp-sgd batches";
constexpr char kNoiseStream[] = "dp-sgd noise";

template <typename V>
absl::string_view ArrayBytes(const V* values, int64_t n) {
  return {reinterpret_cast<const char*>(values), n * sizeof(V)};
}

template <typename T>
void AddRows(const Dataset<T>& data, Transcript& transcript) {
  const Batch<T> all = data.All();
  transcript.Add(ArrayBytes(all.target, all.rows))
      .Add(ArrayBytes(data.units().data(), std::ssize(data.units())))
      .Add(uint64_t{all.sparse()});
  if (!all.sparse()) {
    transcript.Add(ArrayBytes(all.dense, all.rows * all.features));
    return;
  }
  for (int64_t row = 0; row < all.rows; ++row) {
    const int64_t begin = all.row_begin[row];
    const int64_t n = all.row_begin[row + 1] - begin;
    transcript.Add(ArrayBytes(all.column + begin, n))
        .Add(ArrayBytes(all.value + begin, n));
  }
}

// Returns a fraction in units of 1 / kCountScale. NaN counts as 1.
int64_t FractionToCount(double fraction) {
  if (!(fraction < 1)) return kCountScale;
  return std::llround(std::max(fraction, 0.0) * kCountScale);
}

template <typename T>
class DpSgd final : public PrivateTrainer {
 public:
  explicit DpSgd(const BuiltinTrainerOptions<T>& options)
      : options_(options),
        source_(options.train),
        units_(options.train.rows(), options.train.units()) {}

  const std::string& RowsDigest() override {
    if (digest_.empty()) {
      Transcript transcript("parley rows");
      AddRows(options_.train, transcript);
      AddRows(options_.held_out, transcript);
      digest_ = transcript.Digest();
    }
    return digest_;
  }

  absl::Status TrainPrivately(const TrainTask& task, const PrivateSteps& steps,
                              ParameterVector& parameters) override {
    PARLEY_ASSIGN_OR_RETURN(const double step_size,
                            TaskStepSize(options_, task, steps.steps));
    const GaussianMechanism& mechanism = steps.mechanism;
    KeyStream batches(steps.key, kBatchStream), noise(steps.key, kNoiseStream);
    const absl::Span<T> w = parameters.As<T>();
    ClippedSum<T> sum = SumAt(w, steps);
    return TakeSteps<T>(
        options_.solver, step_size, steps.steps, std::ssize(w), w,
        [&](int64_t step, absl::Span<T> gradient) -> absl::Status {
          PARLEY_RETURN_IF_ERROR(AddBatch(task, steps, step, batches, sum));
          sum.Finish(gradient);
          AddNoise(mechanism, noise, gradient);
          KernelsFor<T>().divide(std::ssize(gradient),
                                 static_cast<T>(mechanism.planned_units),
                                 gradient.data());
          return absl::OkStatus();
        });
  }

  absl::StatusOr<double> ShareStep(const TrainTask& task,
                                   const PrivateSteps& step,
                                   const ParameterVector& parameters,
                                   ParameterVector& change) override {
    // Momentum and the proximal term have no effect on a round's first step.
    const LocalSolverOptions& solver = options_.solver;
    if (step.steps != 1 || solver.weight_decay != 0 || solver.clip_norm != 0 ||
        solver.adam_w) {
      return absl::FailedPreconditionError(
          "clients can share their noise only if a round is one local step, "
          "without local.weight_decay, local.clip_norm or local.adam_w");
    }
    PARLEY_ASSIGN_OR_RETURN(const double step_size,
                            TaskStepSize(options_, task, 1));
    KeyStream batches(step.key, kBatchStream), noise(step.key, kNoiseStream);
    ClippedSum<T> sum = SumAt(parameters.As<T>(), step);
    PARLEY_RETURN_IF_ERROR(AddBatch(task, step, 0, batches, sum));
    sum.Finish(change.As<T>());
    return -step_size * NoiseToIntegers(step.mechanism, noise, change) /
           step.mechanism.planned_units;
  }

  absl::StatusOr<UnitEvaluation> EvaluateUnits(
      const TrainTask&, const ParameterVector& parameters) override {
    const Model<T>& model = *options_.model;
    DatasetSource<T> source(options_.held_out);
    const Units units(source.rows(), options_.held_out.units());
    Workspace<T> workspace;
    UnitEvaluation total = {.units = units.size() * kCountScale};
    for (int64_t unit = 0; unit < units.size(); ++unit) {
      const absl::Span<const int64_t> rows = units.RowsOf(unit);
      if (!TakesUnit(model, source.All(), rows)) {
        total.loss += kCountScale;
        continue;
      }
      const EvalSums sums =
          model.Evaluate(parameters.As<T>(), source.Gather(rows), workspace);
      total.correct += FractionToCount(sums.correct / sums.examples);
      total.loss += FractionToCount(sums.loss / sums.examples /
                                    options_.private_max_loss);
    }
    return total;
  }

 private:
  ClippedSum<T> SumAt(absl::Span<const T> w, const PrivateSteps& steps) {
    return ClippedSum<T>(*options_.model, source_, w,
                         options_.solver.class_weights,
                         steps.mechanism.clip_norm);
  }

  // Draws the batch of step `step`, from 0, and adds it to `sum`.
  absl::Status AddBatch(const TrainTask& task, const PrivateSteps& steps,
                        int64_t step, KeyStream& batches,
                        ClippedSum<T>& sum) const {
    if (!GoesOn(task, step, steps.steps)) {
      return absl::CancelledError("training was stopped");
    }
    for (const int64_t unit : units_.Sample(steps.sampling_rate, batches)) {
      sum.Add(units_.RowsOf(unit));
    }
    return absl::OkStatus();
  }

  const BuiltinTrainerOptions<T> options_;
  DatasetSource<T> source_;
  const Units units_;
  std::string digest_;  // Empty until it is asked for.
};

}  // namespace

template <typename T>
absl::StatusOr<std::unique_ptr<PrivateTrainer>> MakeDpSgd(
    const BuiltinTrainerOptions<T>& options) {
  if (options.model->clipping() == nullptr) {
    return absl::InvalidArgumentError(
        "privacy.dp cannot protect rows with this model, because it cannot "
        "clip each row's gradient; use a built-in model, or unit: CLIENT");
  }
  if (options.exact_prox || options.loss_normalised || options.corrected ||
      options.evaluate_on_train) {
    return absl::InvalidArgumentError(
        "privacy.dp cannot be used with exact_prox, loss_normalised, scaffold, "
        "or a client that only evaluates");
  }
  return std::make_unique<DpSgd<T>>(options);
}

template absl::StatusOr<std::unique_ptr<PrivateTrainer>> MakeDpSgd(
    const BuiltinTrainerOptions<float>&);
template absl::StatusOr<std::unique_ptr<PrivateTrainer>> MakeDpSgd(
    const BuiltinTrainerOptions<double>&);

}  // namespace parley

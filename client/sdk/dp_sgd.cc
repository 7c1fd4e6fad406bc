#include "client/sdk/dp_sgd.h"

#include <algorithm>
#include <cmath>
#include <string>
#include <utility>

#include "client/sdk/local_method.h"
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

template <typename T>
class BuiltinDpSgd final : public DpSgd<T> {
 public:
  explicit BuiltinDpSgd(const BuiltinTrainerOptions<T>& options)
      : DpSgd<T>(options, Units(options.train.rows(), options.train.units())),
        source_(this->options().train) {}

  const std::string& RowsDigest() override {
    if (digest_.empty()) {
      Transcript transcript("parley rows");
      AddRows(options().train, transcript);
      AddRows(options().held_out, transcript);
      digest_ = transcript.Digest();
    }
    return digest_;
  }

  absl::StatusOr<UnitEvaluation> EvaluateUnits(
      const TrainTask&, const ParameterVector& parameters) override {
    const Model<T>& model = *options().model;
    DatasetSource<T> source(options().held_out);
    const Units units(source.rows(), options().held_out.units());
    Workspace<T> workspace;
    UnitEvaluation total = {.units = units.size() * kCountScale};
    for (int64_t unit = 0; unit < units.size(); ++unit) {
      const absl::Span<const int64_t> rows = units.RowsOf(unit);
      if (!options().make_sums && !TakesUnit(model, source.All(), rows)) {
        total.loss += kCountScale;
        continue;
      }
      const EvalSums sums =
          model.Evaluate(parameters.As<T>(), source.Gather(rows), workspace);
      total.correct += FractionToCount(sums.correct / sums.examples);
      total.loss += FractionToCount(sums.loss / sums.examples /
                                    options().private_max_loss);
    }
    return total;
  }

 private:
  using DpSgd<T>::options;

  absl::Status SumGradients(const TrainTask&, absl::Span<const int64_t> batch,
                            double clip_norm, absl::Span<const T> w,
                            absl::Span<T> sum) override {
    ClippedSum<T> clipped(*options().model, source_, w,
                          options().solver.class_weights, clip_norm);
    for (const int64_t unit : batch) clipped.Add(this->units().RowsOf(unit));
    clipped.Finish(sum);
    return absl::OkStatus();
  }

  DatasetSource<T> source_;
  std::string digest_;  // Empty until it is asked for.
};

}  // namespace

template <typename T>
DpSgd<T>::DpSgd(BuiltinTrainerOptions<T> options, Units units)
    : options_(std::move(options)), units_(std::move(units)) {}

template <typename T>
absl::Status DpSgd<T>::TrainPrivately(const TrainTask& task,
                                      const PrivateSteps& steps,
                                      ParameterVector& parameters) {
  PARLEY_ASSIGN_OR_RETURN(const double step_size,
                          TaskStepSize(options_, task, steps.steps));
  const GaussianMechanism& mechanism = steps.mechanism;
  KeyStream batches(steps.key, kBatchStream), noise(steps.key, kNoiseStream);
  const absl::Span<T> w = parameters.As<T>();
  return TakeSteps<T>(
      options_.solver, step_size, steps.steps, std::ssize(w), w,
      [&](int64_t step, absl::Span<T> gradient) -> absl::Status {
        PARLEY_RETURN_IF_ERROR(
            SumBatch(task, steps, step, batches, w, gradient));
        AddNoise(mechanism, noise, gradient);
        KernelsFor<T>().divide(std::ssize(gradient),
                               static_cast<T>(mechanism.planned_units),
                               gradient.data());
        return absl::OkStatus();
      });
}

template <typename T>
absl::StatusOr<double> DpSgd<T>::ShareStep(const TrainTask& task,
                                           const PrivateSteps& step,
                                           const ParameterVector& parameters,
                                           ParameterVector& change) {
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
  PARLEY_RETURN_IF_ERROR(
      SumBatch(task, step, 0, batches, parameters.As<T>(), change.As<T>()));
  return -step_size * NoiseToIntegers(step.mechanism, noise, change) /
         step.mechanism.planned_units;
}

template <typename T>
absl::Status DpSgd<T>::SumBatch(const TrainTask& task,
                                const PrivateSteps& steps, int64_t step,
                                KeyStream& batches, absl::Span<const T> w,
                                absl::Span<T> sum) {
  if (!GoesOn(task, step, steps.steps)) {
    return absl::CancelledError("training was stopped");
  }
  return SumGradients(task, units_.Sample(steps.sampling_rate, batches),
                      steps.mechanism.clip_norm, w, sum);
}

template class DpSgd<float>;
template class DpSgd<double>;

int64_t FractionToCount(double fraction) {
  if (!(fraction < 1)) return kCountScale;
  return std::llround(std::max(fraction, 0.0) * kCountScale);
}

template <typename T>
absl::StatusOr<std::unique_ptr<PrivateTrainer>> MakeDpSgd(
    const BuiltinTrainerOptions<T>& options) {
  // With sums, the result only evaluates.
  if (options.model->clipping() == nullptr && !options.make_sums) {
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
  return std::make_unique<BuiltinDpSgd<T>>(options);
}

template absl::StatusOr<std::unique_ptr<PrivateTrainer>> MakeDpSgd(
    const BuiltinTrainerOptions<float>&);
template absl::StatusOr<std::unique_ptr<PrivateTrainer>> MakeDpSgd(
    const BuiltinTrainerOptions<double>&);

}  // namespace parley

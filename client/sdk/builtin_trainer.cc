#include "client/sdk/builtin_trainer.h"

#include <algorithm>
#include <numeric>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/sdk/dp_sgd.h"
#include "client/sdk/last_model.h"
#include "client/sdk/local_method.h"
#include "client/sdk/row_weights.h"
#include "client/sdk/same_rows.h"
#include "client/sdk/shared_moments_method.h"
#include "client/sdk/start_loss_method.h"
#include "client/sdk/sum_trainer.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/measures/model_measures.h"
#include "common/model/shared_loss.h"

namespace parley {
namespace {

constexpr int64_t kEvaluationRows = 1024;  // at once: bounds the scratch memory

absl::Status CheckSameSpec(const ParameterSpec& spec,
                           const ParameterSpec& own) {
  if (spec == own) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("the coordinator's model is ", Printable(spec.ToString()),
                   " but this client's is ", Printable(own.ToString())));
}

template <typename T>
class BuiltinTrainer final : public Trainer {
 public:
  BuiltinTrainer(BuiltinTrainerOptions<T> options,
                 std::unique_ptr<LocalMethod<T>> method,
                 std::unique_ptr<LocalMethod<T>> personal_method)
      : options_(std::move(options)),
        method_(std::move(method)),
        personal_method_(std::move(personal_method)) {}

  absl::Status Accepts(const ParameterSpec& spec) const override {
    return CheckSameSpec(
        spec, options_.spec ? *options_.spec : options_.model->spec());
  }

  int64_t PlannedSteps() const override { return method_->PlannedSteps(); }

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& parameters) override {
    LocalMethod<T>* const method =
        task.pull_towards == nullptr ? method_.get() : personal_method_.get();
    if (method == nullptr) {
      return absl::FailedPreconditionError(
          "this trainer was not made for personal.ditto");
    }
    return method->Train(task, parameters.As<T>());
  }

  absl::StatusOr<TrainResult> Evaluate(
      const TrainTask& task, const ParameterVector& parameters) override {
    const Model<T>& model = *options_.model;
    const auto w = parameters.As<T>().first(model.spec().elements());
    if (task.values.contains(kFinalLoss)) {
      if (task.values.contains(kClassCorrelation) && method_ != nullptr) {
        return CorrelateWithClasses(options_, task, w);
      }
      // A site's rules allow an exact analysis only the sums that it declares.
      if (!options_.initial_loss || method_ == nullptr) {
        return absl::UnimplementedError(
            "this run does not score its model on the training rows");
      }
      return ScoreLastModel(options_, task, w);
    }
    const Dataset<T>& data = options_.held_out;
    if (data.rows() == 0) {
      return absl::UnimplementedError(
          "this client has no held-out rows to evaluate on (data.held_out)");
    }
    Workspace<T> workspace;
    MeasureSink<T> sink;
    EvalSums sums;
    const int64_t piece =
        RowsPerEvaluation(model, data.rows(), kEvaluationRows);
    for (int64_t row = 0; row < data.rows(); row += piece) {
      if (!GoesOn(task, row, data.rows())) {
        return absl::CancelledError("the task was cancelled");
      }
      const int64_t end = std::min(row + piece, data.rows());
      sums.Add(model.Evaluate(w, data.Slice(row, end).All(), workspace,
                              options_.measures ? &sink : nullptr));
      PARLEY_RETURN_IF_ERROR(workspace.TakeFailure());
    }
    if (sums.LossWeight() == 0 || sums.Counted() == 0) {
      return absl::UnimplementedError(
          "cannot evaluate: the loss function ignores every target in this "
          "client's held-out rows; check their labels");
    }
    TrainResult result;
    result.examples = sums.Counted();
    result.metrics = LossAndAccuracy(sums, model.target_kind());
    if (options_.measures && sums.measurable) {
      result.blobs[kMeasuresBlob] = sink.measures.ToBytes();
    }
    return result;
  }

 private:
  const BuiltinTrainerOptions<T> options_;
  const std::unique_ptr<LocalMethod<T>> method_;  // Null if it only evaluates.
  const std::unique_ptr<LocalMethod<T>> personal_method_;  // Only with Ditto.
};

// The trainer of a run with row-level differential privacy. Its rows can be
// reached only through AsPrivate.
class PrivateOnlyTrainer final : public Trainer {
 public:
  PrivateOnlyTrainer(ParameterSpec spec, int64_t steps,
                     std::unique_ptr<PrivateTrainer> trainer)
      : spec_(std::move(spec)), steps_(steps), trainer_(std::move(trainer)) {}

  absl::Status Accepts(const ParameterSpec& spec) const override {
    return CheckSameSpec(spec, spec_);
  }
  int64_t PlannedSteps() const override { return steps_; }
  absl::StatusOr<TrainResult> Train(const TrainTask&,
                                    ParameterVector&) override {
    return absl::FailedPreconditionError(
        "the run sets privacy.dp, so this client does not train without noise");
  }
  absl::StatusOr<TrainResult> Evaluate(const TrainTask&,
                                       const ParameterVector&) override {
    return absl::FailedPreconditionError(
        "the run sets privacy.dp, so this client does not evaluate without "
        "noise");
  }
  PrivateTrainer* AsPrivate() override { return trainer_.get(); }

 private:
  const ParameterSpec spec_;
  const int64_t steps_;
  const std::unique_ptr<PrivateTrainer> trainer_;
};

// Trains only through AsSums, and leaves the evaluation of a whole model to
// another trainer.
class SummingTrainer final : public Trainer {
 public:
  SummingTrainer(std::unique_ptr<SumTrainer> sums,
                 std::unique_ptr<Trainer> evaluator)
      : sums_(std::move(sums)), evaluator_(std::move(evaluator)) {}

  absl::Status Accepts(const ParameterSpec& spec) const override {
    return evaluator_->Accepts(spec);
  }
  absl::StatusOr<TrainResult> Train(const TrainTask&,
                                    ParameterVector&) override {
    return absl::FailedPreconditionError(
        "the run computes its model from sums, so this client does not train a "
        "model by itself");
  }
  absl::StatusOr<TrainResult> Evaluate(
      const TrainTask& task, const ParameterVector& parameters) override {
    return evaluator_->Evaluate(task, parameters);
  }
  PrivateTrainer* AsPrivate() override { return evaluator_->AsPrivate(); }
  SumTrainer* AsSums() override { return sums_.get(); }

 private:
  const std::unique_ptr<SumTrainer> sums_;
  const std::unique_ptr<Trainer> evaluator_;
};

template <typename T>
absl::StatusOr<std::unique_ptr<Trainer>> WithSums(
    const BuiltinTrainerOptions<T>& options,
    std::unique_ptr<Trainer> evaluator) {
  if (!options.make_sums) return evaluator;
  PARLEY_ASSIGN_OR_RETURN(std::unique_ptr<SumTrainer> sums,
                          options.make_sums(options.train, options.held_out));
  std::vector<uint64_t> hashes;
  AppendRowHashes(options.train, &hashes);
  sums->rows_hash = std::reduce(hashes.begin(), hashes.end());
  return std::make_unique<SummingTrainer>(std::move(sums),
                                          std::move(evaluator));
}

}  // namespace

template <typename T>
absl::StatusOr<std::unique_ptr<Trainer>> MakeBuiltinTrainer(
    BuiltinTrainerOptions<T> options) {
  if (options.train.rows() == 0 && options.private_steps == 0) {
    return absl::InvalidArgumentError("this client has no rows to train on");
  }
  if (options.evaluate_on_train) options.held_out = options.train;
  const int64_t auxiliary = options.auxiliary;
  for (Dataset<T>* data : {&options.train, &options.held_out}) {
    if (data->rows() == 0) continue;
    if (data->features() != options.model->features() + auxiliary) {
      return absl::InvalidArgumentError(
          absl::StrCat("this client's data has ", data->features(),
                       " features, but the run's model expects ",
                       options.model->features() + auxiliary));
    }
    if (options.weighted) {
      PARLEY_RETURN_IF_ERROR(
          KeepWeightedRows(options.model->features(), *data));
    }
    if (auxiliary > 0) continue;  // These rows are from a CSV file.
    const absl::Status fits = options.model->CheckInputs(data->All());
    if (!fits.ok() && !absl::IsInvalidArgument(fits)) return fits;
    if (!fits.ok()) {
      return absl::InvalidArgumentError(absl::StrCat(
          "this client's data does not fit the model: ", fits.message()));
    }
  }
  if (options.weighted && options.train.rows() == 0) {
    return absl::InvalidArgumentError(
        "the weight is 0 in all of this site's rows; leave the site out");
  }
  if (options.private_steps > 0) {
    PARLEY_ASSIGN_OR_RETURN(std::unique_ptr<PrivateTrainer> trainer,
                            MakeDpSgd(options));
    return WithSums(options, std::make_unique<PrivateOnlyTrainer>(
                                 options.model->spec(), options.private_steps,
                                 std::move(trainer)));
  }
  if (!options.model->HasLoss(options.train.All())) {
    return absl::InvalidArgumentError(
        "cannot train: the loss function ignores every target in this client's "
        "training rows; check their labels");
  }
  if (options.make_sums) {
    return WithSums(options, std::make_unique<BuiltinTrainer<T>>(
                                 options, nullptr, nullptr));
  }
  PARLEY_ASSIGN_OR_RETURN(std::unique_ptr<LocalMethod<T>> method,
                          MakeLocalMethod(options));
  if (options.start_loss || options.initial_loss || options.checks_loss) {
    method = std::make_unique<StartLossMethod<T>>(options, std::move(method));
  }
  if (options.shares_moments) {
    method =
        std::make_unique<SharedMomentsMethod<T>>(options, std::move(method));
  }
  std::unique_ptr<LocalMethod<T>> personal_method;
  if (options.ditto) {
    // The methods that work on margins cannot pull towards another model.
    options.margin_loss.reset();
    PARLEY_ASSIGN_OR_RETURN(personal_method, MakeLocalMethod(options));
  }
  return std::make_unique<BuiltinTrainer<T>>(
      std::move(options), std::move(method), std::move(personal_method));
}

template absl::StatusOr<std::unique_ptr<Trainer>> MakeBuiltinTrainer(
    BuiltinTrainerOptions<float>);
template absl::StatusOr<std::unique_ptr<Trainer>> MakeBuiltinTrainer(
    BuiltinTrainerOptions<double>);

}  // namespace parley

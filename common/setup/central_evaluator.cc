#include "common/setup/central_evaluator.h"

#include <algorithm>
#include <cmath>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/mutex.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/measures/model_measures.h"
#include "common/setup/build.h"
#include "common/setup/hooks.h"

namespace parley {
namespace {

constexpr int64_t kPieceRows = 256;

template <typename T>
class Evaluator final : public CentralEvaluator {
 public:
  Evaluator(std::shared_ptr<const Model<T>> model, Dataset<T> data,
            Executor* executor, bool measures)
      : model_(std::move(model)),
        data_(std::move(data)),
        executor_(executor),
        wants_measures_(measures),
        piece_rows_(RowsPerEvaluation(*model_, data_.rows(), kPieceRows)),
        pieces_((data_.rows() + piece_rows_ - 1) / piece_rows_) {}

  std::map<std::string, double> Evaluate(
      const ParameterVector& parameters) override {
    // An optimizer's moments may follow the model's own parameters.
    const auto w = parameters.As<T>().first(model_->spec().elements());
    {
      MutexLock lock(mu_);
      measures_ = ModelMeasures();
    }
    ParallelFor(executor_, static_cast<int64_t>(pieces_.size()), 1,
                [&](int64_t from, int64_t to) {
                  std::unique_ptr<Workspace<T>> workspace = TakeWorkspace();
                  MeasureSink<T> sink;
                  for (int64_t i = from; i < to; ++i) {
                    const int64_t begin = i * piece_rows_;
                    const int64_t end =
                        std::min(begin + piece_rows_, data_.rows());
                    pieces_[i] = model_->Evaluate(
                        w, data_.Slice(begin, end).All(), *workspace,
                        wants_measures_ ? &sink : nullptr);
                  }
                  const absl::Status failure = workspace->TakeFailure();
                  if (!failure.ok()) {  // the loss is no number then
                    LogError("cannot evaluate the model: ", failure.message());
                  }
                  MutexLock lock(mu_);
                  measures_.Merge(sink.measures);  // in any order
                  workspaces_.push_back(std::move(workspace));
                });
    EvalSums sums;  // added up in the order of the rows, whoever did them
    for (const EvalSums& piece : pieces_) sums.Add(piece);
    MutexLock lock(mu_);
    if (!sums.measurable) measures_ = ModelMeasures();
    std::map<std::string, double> metrics =
        LossAndAccuracy(sums, model_->target_kind());
    metrics.merge(measures_.Numbers());
    return metrics;
  }

  std::vector<int64_t> confusion() const override {
    MutexLock lock(mu_);
    return measures_.confusion();
  }

 private:
  std::unique_ptr<Workspace<T>> TakeWorkspace() {
    MutexLock lock(mu_);
    if (workspaces_.empty()) return std::make_unique<Workspace<T>>();
    std::unique_ptr<Workspace<T>> taken = std::move(workspaces_.back());
    workspaces_.pop_back();
    return taken;
  }

  const std::shared_ptr<const Model<T>> model_;
  const Dataset<T> data_;
  Executor* const executor_;
  const bool wants_measures_;
  const int64_t piece_rows_;
  std::vector<EvalSums> pieces_;

  mutable Mutex mu_;
  ModelMeasures measures_ GUARDED_BY(mu_);
  std::vector<std::unique_ptr<Workspace<T>>> workspaces_ GUARDED_BY(mu_);
};

}  // namespace

template <typename T>
std::unique_ptr<CentralEvaluator> MakeCentralEvaluator(
    std::shared_ptr<const Model<T>> model, Dataset<T> data, Executor* executor,
    bool measures) {
  return std::make_unique<Evaluator<T>>(std::move(model), std::move(data),
                                        executor, measures);
}

template std::unique_ptr<CentralEvaluator> MakeCentralEvaluator(
    std::shared_ptr<const Model<float>>, Dataset<float>, Executor*, bool);
template std::unique_ptr<CentralEvaluator> MakeCentralEvaluator(
    std::shared_ptr<const Model<double>>, Dataset<double>, Executor*, bool);

namespace {

template <typename T>
absl::StatusOr<std::unique_ptr<CentralEvaluator>> Make(
    const v1::RunConfig& config, Executor* executor) {
  PARLEY_ASSIGN_OR_RETURN(std::unique_ptr<const Model<T>> model,
                          MakeModelOf<T>(config, StatedFacts(config.model())));
  PARLEY_ASSIGN_OR_RETURN(Dataset<T> test, LoadTest<T>(config));
  if (test.rows() == 0) {
    return absl::InvalidArgumentError("data.test has no rows");
  }
  const absl::Status fits = model->CheckInputs(test.All());
  if (!fits.ok() && !absl::IsInvalidArgument(fits)) return fits;
  if (!fits.ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat("data.test does not match the model: ", fits.message()));
  }
  if (!model->HasLoss(test.All())) {
    return absl::InvalidArgumentError(
        "cannot evaluate on data.test: the model's loss function is set to "
        "skip (ignore_index) every label in it");
  }
  if constexpr (std::is_same_v<T, float>) {
    if (const auto make = WorkloadModelOf(config).make_evaluator) {
      return make(config, std::move(test));
    }
  }
  return MakeCentralEvaluator<T>(std::move(model), std::move(test), executor,
                                 Measures(config));
}

}  // namespace

absl::StatusOr<std::unique_ptr<CentralEvaluator>> MakeTestEvaluator(
    const v1::RunConfig& config, Executor* executor) {
  return DTypeOf(config) == DType::kFloat32 ? Make<float>(config, executor)
                                            : Make<double>(config, executor);
}

}  // namespace parley

#include "client/sdk/local_method.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <limits>
#include <numeric>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/random.h"
#include "common/base/status_macros.h"
#include "common/config/local_options.h"
#include "common/data/splits/partitioned.h"
#include "common/features/class_shares.h"
#include "common/kernels/kernels.h"
#include "common/model/shared_loss.h"
#include "common/model/survival.h"
#include "common/wire/failure.h"
#include "common/wire/protocol.h"

namespace parley {
namespace {

constexpr char kStepSize[] = "step_size";

// A site's rules may forbid it to tell a count below `min_rows`. The largest
// class makes up the difference, or else the total would reveal that count.
std::vector<double> SharesToTell(std::vector<int64_t> counts,
                                 int64_t min_rows) {
  int64_t& largest = *std::ranges::max_element(counts);
  for (int64_t& count : counts) {
    if (&count == &largest || count >= min_rows) continue;
    largest += count - min_rows / 2;
    count = min_rows / 2;
  }
  if (largest < min_rows) std::ranges::fill(counts, 1);
  const auto rows = static_cast<double>(
      std::accumulate(counts.begin(), counts.end(), int64_t{0}));
  std::vector<double> shares;
  shares.reserve(counts.size());
  for (const int64_t count : counts) {
    shares.push_back(static_cast<double>(count) / rows);
  }
  return shares;
}

// GD or SGD on any model.
template <typename T>
class Steps final : public LocalMethod<T> {
 public:
  explicit Steps(BuiltinTrainerOptions<T> options)
      : options_(std::move(options)), source_(options_.train) {
    const size_t classes = options_.solver.class_weights.size();
    if (classes == 0) return;
    class_rows_ =
        CountClassRows(options_.model->target_kind(),
                       static_cast<int64_t>(classes), options_.train.targets());
    class_rows_.resize(classes);
  }

  int64_t PlannedSteps() const override {
    return parley::PlannedSteps(options_.solver, source_.rows());
  }

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    absl::Span<T> w) override {
    LocalSolverOptions solver = options_.solver;
    if (const auto told = task.values.find(kEqualStepsValue);
        options_.equal_steps && told != task.values.end() &&
        told->second >= 1) {
      solver.steps = static_cast<int64_t>(std::min(told->second, 1e12));
    }
    solver.class_weights = ClassWeightsIn(task, solver.class_weights);
    // A site whose rows are all of a rare class would take huge steps, and
    // reach its own optimum with the weight of its few rows. So it steps with
    // weights whose mean is 1, and multiplies its change by their former mean.
    const double mean_weight = MeanWeight(task, solver.class_weights);
    for (double& weight : solver.class_weights) weight /= mean_weight;
    std::vector<T> start;
    if (mean_weight != 1) start.assign(w.begin(), w.end());
    const int64_t steps = parley::PlannedSteps(solver, source_.rows());
    PARLEY_ASSIGN_OR_RETURN(const double step_size,
                            TaskStepSize(options_, task, steps));
    Rng rng(options_.seed, task.client, task.round, "batches");
    SolverContext<T> context;
    if (task.shift != nullptr && steps > 0) {
      context.shift = task.shift->As<T>().data();
      context.shift_factor = task.ShareOfShift(step_size) /
                             (mean_weight * static_cast<double>(steps));
    }
    int64_t taken = 0;
    PARLEY_ASSIGN_OR_RETURN(
        LocalResult local,
        Take(task, solver, context, step_size, rng, w,
             [&task, &taken, steps] { return GoesOn(task, taken++, steps); }));
    for (size_t i = 0; i < start.size(); ++i) {
      w[i] = start[i] + static_cast<T>(mean_weight) * (w[i] - start[i]);
    }
    local.mean_loss *= mean_weight;
    local.first_loss *= mean_weight;
    PARLEY_ASSIGN_OR_RETURN(
        TrainResult result,
        ResultOfSteps<T>(local, source_.rows(), step_size, w));
    result.step_size = step_size;
    result.took_shift = context.shift != nullptr;
    result.classifies = options_.model->target_kind() != TargetKind::kReal;
    WeighRows(options_.loss_classes, task, result);
    if (options_.pools_classes && ClassSharesIn(task.values).empty()) {
      AddClassShares(SharesToTell(class_rows_, task.min_batch_rows),
                     result.metrics);
    }
    return result;
  }

 private:
  double MeanWeight(const TrainTask& task,
                    const std::vector<double>& weights) const {
    // SCAFFOLD's correction and Ditto's pull are in units of the true gradient.
    if (!options_.weighs_update || weights.empty() ||
        task.gradient_correction != nullptr || task.pull_towards != nullptr) {
      return 1;
    }
    return std::inner_product(weights.begin(), weights.end(),
                              class_rows_.begin(), 0.0, std::plus(),
                              [](double weight, int64_t rows) {
                                return weight * static_cast<double>(rows);
                              }) /
           static_cast<double>(source_.rows());
  }

  absl::StatusOr<LocalResult> Take(const TrainTask& task,
                                   LocalSolverOptions solver,
                                   SolverContext<T> context, double step_size,
                                   Rng& rng, absl::Span<T> w,
                                   absl::FunctionRef<bool()> keep_going) {
    const T* correction = task.gradient_correction == nullptr
                              ? nullptr
                              : task.gradient_correction->As<T>().data();
    solver.min_batch_rows = task.min_batch_rows;
    if (task.pull_towards != nullptr) {
      solver.proximal = task.pull;
      context.anchor = task.pull_towards->As<T>().data();
    }
    OptimizerState* const state = task.optimizer_state;
    if (state != nullptr) {
      if (state->moments.elements() !=
          OptimizerVectors(solver) * std::ssize(w)) {
        return absl::InvalidArgumentError(
            "the optimizer's state does not fit the model and the optimizer");
      }
      context.moments = state->moments.As<T>().data();
      context.earlier_steps = state->steps;
    }
    PARLEY_ASSIGN_OR_RETURN(
        const LocalResult result,
        Solve<T>(*options_.model, solver, step_size, source_, rng, w,
                 keep_going, correction, context));
    if (state != nullptr) state->steps += result.steps;
    return result;
  }

  const BuiltinTrainerOptions<T> options_;
  DatasetSource<T> source_;
  std::vector<int64_t> class_rows_;  // If the classes have weights.
};

}  // namespace

template <typename T>
absl::StatusOr<double> TaskStepSize(const BuiltinTrainerOptions<T>& options,
                                    const TrainTask& task, int64_t steps) {
  const auto told = task.values.find(kStepSize);
  const double step_size = told == task.values.end()
                               ? options.step_size(task.round, steps)
                               : told->second;
  if (!std::isfinite(step_size) || step_size <= 0) {
    return absl::InvalidArgumentError(
        absl::StrCat("the step size must be finite and > 0, got ", step_size));
  }
  return step_size;
}
template absl::StatusOr<double> TaskStepSize(
    const BuiltinTrainerOptions<float>&, const TrainTask&, int64_t);
template absl::StatusOr<double> TaskStepSize(
    const BuiltinTrainerOptions<double>&, const TrainTask&, int64_t);

template <typename T>
absl::StatusOr<double> TrainingLoss(const BuiltinTrainerOptions<T>& options,
                                    const TrainTask& task,
                                    absl::Span<const T> w,
                                    PredictionSink<T>* sink) {
  const std::vector<double> weights =
      ClassWeightsIn(task, options.solver.class_weights);
  const std::vector<T> class_weights(weights.begin(), weights.end());
  const Dataset<T>& train = options.train;
  const int64_t piece = RowsPerEvaluation(*options.model, train.rows(), 1024);
  Workspace<T> workspace;
  EvalSums sums;
  for (int64_t row = 0; row < train.rows(); row += piece) {
    if (!GoesOn(task, 0, 1)) {
      return absl::CancelledError("the task was cancelled");
    }
    const Dataset<T> rows =
        train.Slice(row, std::min(row + piece, train.rows()));
    Batch<T> batch = rows.All();
    if (!class_weights.empty()) batch.class_weight = class_weights.data();
    sums.Add(options.model->Evaluate(w, batch, workspace, sink));
    PARLEY_RETURN_IF_ERROR(workspace.TakeFailure());
  }
  return sums.loss / sums.LossWeight();
}
template absl::StatusOr<double> TrainingLoss(
    const BuiltinTrainerOptions<float>&, const TrainTask&,
    absl::Span<const float>, PredictionSink<float>*);
template absl::StatusOr<double> TrainingLoss(
    const BuiltinTrainerOptions<double>&, const TrainTask&,
    absl::Span<const double>, PredictionSink<double>*);

void WeighRows(const WeightedClasses& classes, const TrainTask& task,
               TrainResult& result) {
  if (std::reduce(classes.targets.begin(), classes.targets.end()) == 0) return;
  const std::vector<double> shares =
      SharesToTell(classes.targets, task.min_batch_rows);
  double mean = 0, smallest = std::numeric_limits<double>::infinity();
  for (size_t i = 0; i < shares.size(); ++i) {
    mean += shares[i] * classes.weights[i];
    if (classes.weights[i] > 0)
      smallest = std::min(smallest, classes.weights[i]);
  }
  result.metrics[kRowWeight] = mean / smallest;
  result.examples *= mean / smallest;
}

std::vector<double> ClassWeightsIn(const TrainTask& task,
                                   std::vector<double> own) {
  const std::vector<double> shares = ClassSharesIn(task.values);
  if (shares.empty() || shares.size() != own.size()) return own;
  return BalancingWeights(shares);
}

bool GoesOn(const TrainTask& task, int64_t done, int64_t of) {
  if (task.fraction != nullptr) {
    task.fraction->store(static_cast<double>(done) / static_cast<double>(of),
                         std::memory_order_relaxed);
  }
  return task.cancelled == nullptr || !*task.cancelled;
}

absl::StatusOr<std::unique_ptr<LocalMethod<float>>> MakeLocalMethod(
    const BuiltinTrainerOptions<float>& options) {
  if (options.exact_prox || options.loss_normalised || options.margin_loss) {
    return absl::InvalidArgumentError(
        "exact_prox, loss_normalised and margin_loss require double "
        "precision; set precision: FLOAT64");
  }
  return std::make_unique<Steps<float>>(options);
}

absl::StatusOr<std::unique_ptr<LocalMethod<double>>> MakeLocalMethod(
    const BuiltinTrainerOptions<double>& options) {
  if (options.exact_prox || options.loss_normalised || options.margin_loss) {
    return HooksOf<TrainerHooks>().make_linear_method(options);
  }
  return std::make_unique<Steps<double>>(options);
}

template <typename T>
absl::StatusOr<TrainResult> ResultOfSteps(const LocalResult& local,
                                          int64_t rows, double step_size,
                                          absl::Span<const T> w) {
  std::string wrong;
  if (!std::isfinite(local.mean_loss)) {
    wrong = absl::StrCat("the loss is ", local.mean_loss);
  } else if (!KernelsFor<T>().all_finite(static_cast<int64_t>(w.size()),
                                         w.data())) {
    wrong = "parameters are infinite or NaN";
  }
  if (!wrong.empty()) {
    return DivergedError(
        absl::StrCat(wrong, "; try a step size smaller than ", step_size));
  }
  TrainResult result;
  result.examples = static_cast<double>(rows);
  result.local_steps = local.steps;
  result.metrics = {{"loss", local.mean_loss}, {kFirstLoss, local.first_loss}};
  return result;
}

template absl::StatusOr<TrainResult> ResultOfSteps(const LocalResult&, int64_t,
                                                   double,
                                                   absl::Span<const double>);

}  // namespace parley

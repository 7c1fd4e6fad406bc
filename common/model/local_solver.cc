#include "common/model/local_solver.h"

#include <algorithm>
#include <cmath>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/kernels/kernels.h"
#include "common/model/row_dealer.h"

namespace parley {
namespace {

// gradient += mu·(w − start).
template <typename T>
void AddProximal(int64_t n, T mu, const T* w, const T* start, T* gradient) {
  for (int64_t i = 0; i < n; ++i) gradient[i] += mu * (w[i] - start[i]);
}

// Moves the parameters by the gradients of their batches.
template <typename T>
class Mover {
 public:
  // Moves the first `n` parameters of `w`.
  Mover(const LocalSolverOptions& options, double step_size, int64_t n,
        absl::Span<T> w, const SolverContext<T>& context)
      : options_(options),
        step_size_(step_size),
        n_(n),
        w_(w.data()),
        step_(context.earlier_steps) {
    T* const kept = context.moments;
    if (options.momentum != 0 || options.adam_w) {
      v_ = kept != nullptr ? kept : Hold();
    }
    if (options.adam_w) m_ = kept != nullptr ? kept + w.size() : Hold();
    if (options.proximal == 0) return;
    start_ = context.anchor;
    if (start_ != nullptr) return;
    T* const copy = Hold();
    std::copy_n(w_, n, copy);
    start_ = copy;
  }
  size_t vectors() const { return held_.size(); }

  void Step(T* g) {
    const T decay = static_cast<T>(options_.weight_decay);
    const bool clips = options_.clip_norm != 0;
    const bool decays = decay != 0 && !options_.adam_w;
    if (decays && !clips) kernels_.axpy(n_, decay, w_, g);
    if (start_ != nullptr) {
      AddProximal(n_, static_cast<T>(options_.proximal), w_, start_, g);
    }
    if (clips) Clip(g);
    if (decays && clips) kernels_.axpy(n_, decay, w_, g);
    if (options_.adam_w) return StepAdamW(g);
    if (v_ != nullptr) {
      kernels_.scale(n_, static_cast<T>(options_.momentum), v_);
      kernels_.axpy(n_, T{1}, g, v_);
    }
    kernels_.axpy(n_, static_cast<T>(-step_size_), v_ != nullptr ? v_ : g, w_);
  }

 private:
  T* Hold() {
    return held_.emplace_back(DTypeOf<T>(), n_).template As<T>().data();
  }

  void Clip(T* g) {
    double squares = 0;
    for (int64_t i = 0; i < n_; ++i) {
      squares += static_cast<double>(g[i]) * static_cast<double>(g[i]);
    }
    const double norm = std::sqrt(squares);
    if (norm > options_.clip_norm) {
      kernels_.scale(n_, static_cast<T>(options_.clip_norm / norm), g);
    }
  }

  void StepAdamW(const T* g) {
    const AdamWOptions& adam = *options_.adam_w;
    ++step_;
    const T beta1 = static_cast<T>(adam.beta1);
    const T beta2 = static_cast<T>(adam.beta2);
    const T epsilon = static_cast<T>(adam.epsilon);
    const T kept = static_cast<T>(1 - step_size_ * options_.weight_decay);
    const double all1 = 1 - std::pow(adam.beta1, step_);
    const double all2 = 1 - std::pow(adam.beta2, step_);
    const T rate = static_cast<T>(step_size_ / all1);
    const T root = static_cast<T>(1 / std::sqrt(all2));
    for (int64_t i = 0; i < n_; ++i) {
      m_[i] = beta1 * m_[i] + (1 - beta1) * g[i];
      v_[i] = beta2 * v_[i] + (1 - beta2) * g[i] * g[i];
      w_[i] = kept * w_[i] - rate * m_[i] / (root * std::sqrt(v_[i]) + epsilon);
    }
  }

  const LocalSolverOptions& options_;
  const Kernels<T>& kernels_ = KernelsFor<T>();
  const double step_size_;
  const int64_t n_;
  T* const w_;
  std::vector<ParameterVector> held_;
  T* v_ = nullptr;            // momentum's velocity, or AdamW's squares
  T* m_ = nullptr;            // AdamW's mean
  const T* start_ = nullptr;  // what the proximal term pulls towards
  int64_t step_;
};

}  // namespace

bool TakesPlainSteps(const LocalSolverOptions& options) {
  // What else there is, an option that is added too, has to be as by default.
  LocalSolverOptions plain;
  plain.full_batch = options.full_batch;
  plain.batch_size = options.batch_size;
  plain.steps = options.steps;
  plain.epochs = options.epochs;
  return options == plain;
}

bool IsPlainDescent(const LocalSolverOptions& options) {
  return options.full_batch && TakesPlainSteps(options);
}

int64_t SolverVectors(const LocalSolverOptions& options) {
  return 1 + (options.proximal != 0 ? 1 : 0) + OptimizerVectors(options);
}

int64_t OptimizerVectors(const LocalSolverOptions& options) {
  return (options.momentum != 0 ? 1 : 0) + (options.adam_w ? 2 : 0);
}

int64_t PlannedSteps(const LocalSolverOptions& options, int64_t rows) {
  if (rows <= 0) return 0;
  if (options.full_batch || options.steps > 0) return options.steps;
  if (options.epochs <= 0) return 0;
  PARLEY_CHECK(options.batch_size > 0);
  constexpr double kMost = 1e15;
  const int64_t per_epoch = (rows - 1) / options.batch_size + 1;
  const double steps = options.epochs * static_cast<double>(per_epoch);
  return std::max<int64_t>(1, std::llround(std::min(steps, kMost)));
}

template <typename T>
absl::Status TakeSteps(
    const LocalSolverOptions& options, double step_size, int64_t steps,
    int64_t learned, absl::Span<T> w,
    absl::FunctionRef<absl::Status(int64_t step, absl::Span<T> gradient)>
        gradient_at,
    const SolverContext<T>& context) {
  ParameterVector gradients(DTypeOf<T>(), std::ssize(w));
  const absl::Span<T> gradient = gradients.As<T>();
  Mover<T> mover(options, step_size, learned, w, context);
  PARLEY_CHECK(static_cast<int64_t>(mover.vectors()) + 1 <=
               SolverVectors(options));
  for (int64_t step = 0; step < steps; ++step) {
    PARLEY_RETURN_IF_ERROR(gradient_at(step, gradient));
    mover.Step(gradient.data());
    if (context.shift != nullptr) {
      KernelsFor<T>().axpy(learned, static_cast<T>(context.shift_factor),
                           context.shift, w.data());
    }
    std::copy(gradient.begin() + learned, gradient.end(), w.begin() + learned);
  }
  if (context.shift != nullptr) {
    const double added = context.shift_factor * static_cast<double>(steps);
    KernelsFor<T>().axpy(learned, static_cast<T>(-added), context.shift,
                         w.data());
  }
  return absl::OkStatus();
}

template <typename T>
absl::StatusOr<LocalResult> Solve(const Model<T>& model,
                                  const LocalSolverOptions& options,
                                  double step_size, BatchSource<T>& source,
                                  Rng& rng, absl::Span<T> w,
                                  absl::FunctionRef<bool()> keep_going,
                                  const T* correction,
                                  const SolverContext<T>& context) {
  const int64_t n = model.spec().elements();
  const int64_t rows = source.rows();
  PARLEY_CHECK(static_cast<int64_t>(w.size()) == n);
  PARLEY_CHECK(options.full_batch || options.batch_size > 0);
  if (rows == 0) {
    return absl::InvalidArgumentError("there are no rows to train on");
  }
  const int64_t most =
      options.full_batch ? rows : std::min(options.batch_size, rows);
  if (most < model.fewest_rows()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the model needs batches of at least ", model.fewest_rows(),
        " rows, got ", most, "; increase the batch size or add training rows"));
  }
  Workspace<T> workspace;
  const int64_t learned = model.learned();
  const std::vector<T> weights(options.class_weights.begin(),
                               options.class_weights.end());
  const uint64_t draws = Rng(rng).Next();  // whatever batches take
  RowDealer dealer(options.full_batch ? 0 : rows, options.batch_size,
                   std::max(model.fewest_rows(), options.min_batch_rows), rng);

  LocalResult result;
  double losses = 0;
  int64_t with_loss = 0;  // steps
  const int64_t steps = PlannedSteps(options, rows);
  const auto gradient_at = [&](int64_t step,
                               absl::Span<T> gradient) -> absl::Status {
    if (!keep_going()) return absl::CancelledError("training was stopped");
    Batch<T> batch =
        options.full_batch ? source.All() : source.Gather(dealer.Next());
    if (!weights.empty()) batch.class_weight = weights.data();
    batch.draw = draws + static_cast<uint64_t>(step);
    const double loss = model.LossAndGradient(w, batch, gradient, workspace);
    PARLEY_RETURN_IF_ERROR(workspace.TakeFailure());
    if (model.HasLoss(batch)) {
      if (with_loss++ == 0) result.first_loss = loss;
      losses += loss;
    }
    if (correction != nullptr) {
      KernelsFor<T>().axpy(learned, T{1}, correction, gradient.data());
    }
    return absl::OkStatus();
  };
  PARLEY_RETURN_IF_ERROR(TakeSteps<T>(options, step_size, steps, learned, w,
                                      gradient_at, context));
  result.steps = steps;
  if (with_loss > 0) {
    result.mean_loss = losses / static_cast<double>(with_loss);
  } else if (steps > 0) {  // No batch had a loss, so report that of all rows.
    const EvalSums sums = model.Evaluate(w, source.All(), workspace);
    PARLEY_RETURN_IF_ERROR(workspace.TakeFailure());
    result.first_loss = result.mean_loss = sums.loss / sums.LossWeight();
  }
  return result;
}

template absl::Status TakeSteps(
    const LocalSolverOptions&, double, int64_t, int64_t, absl::Span<float>,
    absl::FunctionRef<absl::Status(int64_t, absl::Span<float>)>,
    const SolverContext<float>&);
template absl::Status TakeSteps(
    const LocalSolverOptions&, double, int64_t, int64_t, absl::Span<double>,
    absl::FunctionRef<absl::Status(int64_t, absl::Span<double>)>,
    const SolverContext<double>&);
template absl::StatusOr<LocalResult> Solve(
    const Model<float>&, const LocalSolverOptions&, double, BatchSource<float>&,
    Rng&, absl::Span<float>, absl::FunctionRef<bool()>, const float*,
    const SolverContext<float>&);
template absl::StatusOr<LocalResult> Solve(
    const Model<double>&, const LocalSolverOptions&, double,
    BatchSource<double>&, Rng&, absl::Span<double>, absl::FunctionRef<bool()>,
    const double*, const SolverContext<double>&);

}  // namespace parley

// The steps that a client takes in a round: GD or mini-batch SGD, with
// momentum, weight decay, clipped gradients and FedProx's proximal term; or
// AdamW's.
//
// To add to them: a field of LocalSolverOptions, what Solve makes of it, and
// its place in parley.v1.LocalAlgorithm with range and default (common/config).
// The compiler, Solve and the tests name the other places that have to know of
// it.
#ifndef PARLEY_COMMON_MODEL_LOCAL_SOLVER_H_
#define PARLEY_COMMON_MODEL_LOCAL_SOLVER_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "common/base/random.h"
#include "common/model/model.h"

namespace parley {

// Rows of one client, as a solver takes them. Thread-compatible.
template <typename T>
class BatchSource {
 public:
  virtual ~BatchSource() = default;
  virtual int64_t rows() const = 0;
  virtual Batch<T> All() const = 0;
  // The given rows, in that order; valid until the next call. May copy.
  virtual Batch<T> Gather(absl::Span<const int64_t> rows) = 0;
};

// Loshchilov and Hutter 2019, "Decoupled Weight Decay Regularization",
// algorithm 2, as PyTorch's AdamW: with g the gradient, in step t from 1,
// m = β₁m + (1 − β₁)g; v = β₂v + (1 − β₂)g²;
// w −= η·(λw + m/(1 − β₁ᵗ) / (√(v/(1 − β₂ᵗ)) + ε)), λ the weight decay.
struct AdamWOptions {
  double beta1 = 0.9;
  double beta2 = 0.999;
  double epsilon = 1e-8;

  bool operator==(const AdamWOptions&) const = default;
};

struct LocalSolverOptions {
  bool full_batch = false;  // GD; else SGD
  int64_t batch_size = 32;  // SGD; at most the rows there are
  // SGD: either steps > 0 or epochs > 0; GD: steps.
  int64_t steps = 0;
  double epochs = 0;
  double momentum = 0;      // v = μv + g; w −= ηv
  double weight_decay = 0;  // g += λw
  // g += μ(w − w₀), w₀ what Solve began with: the gradient of the proximal term
  // μ/2·‖w − w₀‖² (Li et al. 2020, equation 2). It is in no loss below.
  double proximal = 0;
  // g is scaled down to this norm where it is longer; before weight decay.
  double clip_norm = 0;  // 0: never
  // In place of plain steps, without momentum.
  std::optional<AdamWOptions> adam_w = {};
  // What a row of each class counts for in the loss (Batch::class_weight);
  // none: 1.
  std::vector<double> class_weights = {};
  // SGD skips an epoch's last batch if it has fewer rows.
  int64_t min_batch_rows = 1;

  bool operator==(const LocalSolverOptions&) const = default;
};

// Whether each step is w −= η·g and no more, g the gradient of its batch's
// loss.
bool TakesPlainSteps(const LocalSolverOptions& options);
// Whether they are those of gradient descent: plain ones, of all rows.
bool IsPlainDescent(const LocalSolverOptions& options);

// Vectors of w's size that Solve holds beside w: the gradient, with momentum
// the velocity, with a proximal term what it began with, with AdamW m and v.
int64_t SolverVectors(const LocalSolverOptions& options);

// Returns the number of vectors in the optimizer's state: the velocity of
// momentum, or AdamW's v and m.
int64_t OptimizerVectors(const LocalSolverOptions& options);

// What the steps take over from outside the round. All of it is borrowed.
template <typename T>
struct SolverContext {
  // If it is not null, the proximal term pulls towards these parameters instead
  // of those that the steps begin with.
  const T* anchor = nullptr;
  // If it is not null, the optimizer continues from these OptimizerVectors
  // vectors of w's size, and updates them. Otherwise it starts from zeros.
  T* moments = nullptr;
  int64_t earlier_steps = 0;  // Those that `moments` result from.
  // If it is not null, `shift_factor` times it is added to the learned
  // parameters after each step, and all of that is subtracted again at the end.
  const T* shift = nullptr;
  double shift_factor = 0;
};

struct LocalResult {
  int64_t steps = 0;
  double first_loss = 0;  // of the first batch before the first step
  double mean_loss = 0;   // over the batches, each before its step
};

// The number of steps that Solve will take on `rows` rows, for η = c/L.
int64_t PlannedSteps(const LocalSolverOptions& options, int64_t rows);

// Takes `steps` steps of the options' optimizer on `w` in place. Before each,
// `gradient_at` writes the gradient at `w`; its error ends the steps. Only the
// first `learned` parameters are stepped, and the others are copied from the
// gradient (see Model::learned).
template <typename T>
absl::Status TakeSteps(
    const LocalSolverOptions& options, double step_size, int64_t steps,
    int64_t learned, absl::Span<T> w,
    absl::FunctionRef<absl::Status(int64_t step, absl::Span<T> gradient)>
        gradient_at,
    const SolverContext<T>& context = {});

// Takes the steps on `w` in place. `keep_going` is asked before each step;
// false ends with Cancelled. InvalidArgument: no rows, or batches too
// small for the model. Others: as the model fails. The mini-batches are
// drawn without replacement from `rng`, anew each epoch; the last of an epoch
// may be smaller, and is passed over where it has fewer rows than the model
// takes. A `correction`, of w's size, is added to every gradient.
template <typename T>
absl::StatusOr<LocalResult> Solve(const Model<T>& model,
                                  const LocalSolverOptions& options,
                                  double step_size, BatchSource<T>& source,
                                  Rng& rng, absl::Span<T> w,
                                  absl::FunctionRef<bool()> keep_going,
                                  const T* correction = nullptr,
                                  const SolverContext<T>& context = {});

// The settings of local.exact_prox, which takes the place of the steps.
struct ExactProxOptions {
  // ln λ; −1000 is as good as −1: nothing is computed from λ itself.
  double log_lambda = -100;
  // Of the margins z·w at the solution, as a share of 1 + |ln λ|. > 0.
  double tolerance = 1e-12;
  // Passes over the rows, >= 1. Large data gets fewer.
  int64_t max_epochs = 100000;
};

}  // namespace parley

#endif  // PARLEY_COMMON_MODEL_LOCAL_SOLVER_H_

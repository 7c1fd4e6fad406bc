// Takes Local-SGD and FedProx steps for a linear model without a bias, in the
// span of the client's rows.
#ifndef PARLEY_MODULES_PAPERS_ANALYSIS_SPAN_STEPS_H_
#define PARLEY_MODULES_PAPERS_ANALYSIS_SPAN_STEPS_H_

#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "common/base/random.h"
#include "common/model/direction.h"
#include "common/model/local_solver.h"
#include "modules/papers/analysis/signed_rows.h"

namespace parley {

// With w = w₀ + Σ c_n·z_n, a step on batch B with proximal term μ (Li et al.
// 2020, equation 2) is c ← (1 − ημ)·c, then c_n += η·s_n/|B| for n in B. Here
// s_n is the negative slope of the loss at z_n·w₀ + (Gc)_n, and G is the Gram
// matrix. A step costs |B|·n operations instead of |B|·d. Immutable.
class SpanSteps {
 public:
  // Returns true if this class supports `options` and is cheaper than Solve.
  static bool Suits(const SignedRows& rows, const LocalSolverOptions& options);

  SpanSteps(SignedRows rows, MarginLoss loss, LocalSolverOptions options);

  // Like Solve (local_solver.h): the same batches, and `w` up to rounding.
  absl::StatusOr<LocalResult> Take(double step_size, Rng& rng,
                                   absl::Span<double> w,
                                   absl::FunctionRef<bool()> keep_going) const;

 private:
  const SignedRows rows_;
  const MarginLoss loss_;
  const LocalSolverOptions options_;
  const std::vector<double> gram_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_ANALYSIS_SPAN_STEPS_H_

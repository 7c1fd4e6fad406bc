// Computes the limit of gradient descent for linear regression without a bias.
#ifndef PARLEY_MODULES_PAPERS_ANALYSIS_LEAST_NORM_H_
#define PARLEY_MODULES_PAPERS_ANALYSIS_LEAST_NORM_H_

#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "modules/papers/analysis/signed_rows.h"

namespace parley {

// Returns a copy of the rows with z = x, ignoring their targets. Fails as
// SignedRows::Create does.
absl::StatusOr<SignedRows> UnsignedRows(const Dataset<double>& data);

// Returns Σ weight_n·½(prediction_n − target_n)².
double SquaredLoss(absl::Span<const double> predictions,
                   absl::Span<const double> targets,
                   absl::Span<const double> weights);

struct LeastNorm {
  std::vector<double> w = {};  // empty if the solver did not converge
  bool interpolates = false;   // fits every row up to rounding error
  double loss = 0;
};

// Returns the minimum of SquaredLoss nearest to `start`, using conjugate
// gradients on the normal equations, which like gradient descent stay in
// `start` plus the span of the rows. Weights must be > 0. Returns Cancelled if
// `keep_going`, which is called before each step, returns false.
absl::StatusOr<LeastNorm> FindLeastNorm(
    const SignedRows& rows, absl::Span<const double> targets,
    absl::Span<const double> weights, absl::Span<const double> start,
    absl::FunctionRef<bool()> keep_going = [] { return true; });

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_ANALYSIS_LEAST_NORM_H_

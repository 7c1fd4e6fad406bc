#include "modules/papers/analysis/span_steps.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <utility>

#include "common/kernels/kernels.h"
#include "common/model/batch_ops.h"
#include "common/model/row_dealer.h"
#include "modules/papers/analysis/margin_descent.h"

namespace parley {

bool SpanSteps::Suits(const SignedRows& rows,
                      const LocalSolverOptions& options) {
  LocalSolverOptions others = options;
  others.proximal = 0;
  if (!TakesPlainSteps(others) || !SpanIsCheaper(rows)) return false;
  // Converting to the span and back costs as much as one pass over the rows.
  const int64_t n = rows.rows();
  return options.full_batch ||
         PlannedSteps(options, n) * std::min(options.batch_size, n) >= n;
}

SpanSteps::SpanSteps(SignedRows rows, MarginLoss loss,
                     LocalSolverOptions options)
    : rows_(std::move(rows)),
      loss_(loss),
      options_(std::move(options)),
      gram_(rows_.Gram()) {}

absl::StatusOr<LocalResult> SpanSteps::Take(
    double step_size, Rng& rng, absl::Span<double> w,
    absl::FunctionRef<bool()> keep_going) const {
  const Kernels<double>& k = KernelsFor<double>();
  const auto pull =
      loss_ == MarginLoss::kLogistic ? k.logistic_pull : k.exponential_pull;
  const int64_t n = rows_.rows();
  const std::vector<double> start = rows_.Margins(w);
  std::vector<double> c(n), margins(n), losses(n), pulls(n);
  std::vector<int64_t> all(n);
  std::iota(all.begin(), all.end(), int64_t{0});
  RowDealer dealer(n, options_.batch_size, 1, rng);
  LocalResult result;
  const int64_t steps = PlannedSteps(options_, n);
  for (; result.steps < steps; ++result.steps) {
    if (!keep_going()) return absl::CancelledError("training was stopped");
    const absl::Span<const int64_t> batch =
        options_.full_batch ? absl::MakeConstSpan(all) : dealer.Next();
    const int64_t size = static_cast<int64_t>(batch.size());
    const double share = 1 / static_cast<double>(size);
    for (int64_t i = 0; i < size; ++i) {
      margins[i] = start[batch[i]] + k.dot(n, &gram_[batch[i] * n], c.data());
    }
    pull(size, 0, margins.data(), losses.data(), pulls.data());
    if (options_.proximal != 0) {
      k.scale(n, 1 - step_size * options_.proximal, c.data());
    }
    for (int64_t i = 0; i < size; ++i) {
      c[batch[i]] += step_size * share * pulls[i];
    }
    const double loss = share * Sum(size, losses.data());
    if (result.steps == 0) result.first_loss = loss;
    result.mean_loss += loss / static_cast<double>(steps);
  }
  rows_.AddAll(0, n, c.data(), w);
  return result;
}

}  // namespace parley

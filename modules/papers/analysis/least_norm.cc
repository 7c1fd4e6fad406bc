#include "modules/papers/analysis/least_norm.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "common/kernels/kernels.h"
#include "common/model/direction.h"

namespace parley {
namespace {

// Tolerances for the residual and the gradient, relative to their upper bounds.
constexpr double kFittedTo = 1e-15;
constexpr double kLevelTo = 1e-14;
// The tolerance for the recomputed residual, relative to the initial one.
constexpr double kInterpolatedTo = 1e-10;

}  // namespace

absl::StatusOr<SignedRows> UnsignedRows(const Dataset<double>& data) {
  const Batch<double> all = data.All();
  Examples<double> copy;
  copy.rows = all.rows;
  copy.features = all.features;
  copy.sparse = all.sparse();
  copy.target.assign(all.rows, 1);
  if (copy.sparse) {
    const int64_t begin = all.row_begin[0], end = all.row_begin[all.rows];
    for (int64_t n = 0; n <= all.rows; ++n) {
      copy.row_begin.push_back(all.row_begin[n] - begin);
    }
    copy.column.assign(all.column + begin, all.column + end);
    copy.value.assign(all.value + begin, all.value + end);
  } else {
    copy.dense.assign(all.dense, all.dense + all.rows * all.features);
  }
  return SignedRows::Create(Dataset<double>(std::move(copy)));
}

double SquaredLoss(absl::Span<const double> predictions,
                   absl::Span<const double> targets,
                   absl::Span<const double> weights) {
  double sum = 0;
  for (size_t n = 0; n < targets.size(); ++n) {
    sum += weights[n] * std::pow(predictions[n] - targets[n], 2);
  }
  return sum / 2;
}

absl::StatusOr<LeastNorm> FindLeastNorm(const SignedRows& rows,
                                        absl::Span<const double> targets,
                                        absl::Span<const double> weights,
                                        absl::Span<const double> start,
                                        absl::FunctionRef<bool()> keep_going) {
  const Kernels<double>& k = KernelsFor<double>();
  const int64_t n = rows.rows(), d = rows.features();
  const std::vector<double> zeros(n);
  const auto length = [&](absl::Span<const double> of_rows) {
    return std::sqrt(2 * SquaredLoss(of_rows, zeros, weights));
  };
  std::vector<double> w(start.begin(), start.end()), way(d), downhill;
  std::vector<double> residual = rows.Margins(w);
  double trace = 0;
  for (int64_t i = 0; i < n; ++i) {
    residual[i] = targets[i] - residual[i];
    trace += weights[i] * rows.squared_norm(i);
  }
  const double first = std::max(length(residual), length(targets));
  double slope = 0;
  // Without rounding min(n, d) steps would do.
  for (int64_t step = 0; step < 100 + 20 * std::min(n, d); ++step) {
    if (!keep_going())
      return absl::CancelledError("the least-squares solver was cancelled");
    downhill.assign(d, 0);
    for (int64_t i = 0; i < n; ++i) {
      rows.Add(i, weights[i] * residual[i], absl::MakeSpan(downhill));
    }
    const double before = std::exchange(slope, Norm(downhill));
    const double left = length(residual);
    if (!std::isfinite(left)) break;
    if (left <= kFittedTo * first ||
        slope <= kLevelTo * std::sqrt(trace) * left) {
      const double loss = SquaredLoss(rows.Margins(w), targets, weights);
      return LeastNorm{std::move(w),
                       std::sqrt(2 * loss) <= kInterpolatedTo * first, loss};
    }
    if (step > 0) k.scale(d, std::pow(slope / before, 2), way.data());
    k.axpy(d, 1, downhill.data(), way.data());
    const std::vector<double> change = rows.Margins(way);
    const double far = std::pow(slope / length(change), 2);
    k.axpy(d, far, way.data(), w.data());
    k.axpy(n, -far, change.data(), residual.data());
  }
  return LeastNorm();
}

}  // namespace parley

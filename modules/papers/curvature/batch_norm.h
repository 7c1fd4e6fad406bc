// Recomputes BatchNorm's running statistics. Those of trained models do not fit
// an average of their parameters, or a sample around it.
#ifndef PARLEY_MODULES_PAPERS_CURVATURE_BATCH_NORM_H_
#define PARLEY_MODULES_PAPERS_CURVATURE_BATCH_NORM_H_

#include <cstdint>
#include <vector>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "common/base/random.h"
#include "common/data/dataset.h"
#include "common/model/batch_ops.h"
#include "common/model/model.h"

namespace parley {

// Returns true if `spec` has a running_mean or running_var, as in PyTorch.
bool HasBatchNorm(const ParameterSpec& spec);

// Returns a copy of `rows` in a fixed random order. Files are often sorted by
// class, and a batch of one class has other statistics than a training batch.
template <typename T>
Dataset<T> InRandomOrder(const Dataset<T>& rows) {
  return rows.Select(Rng(0, "row order").Sample(rows.rows(), rows.rows()));
}

// Cuts `rows` into the fewest batches of at most 256 rows, whose sizes differ
// by at most 1.
template <typename T>
std::vector<Batch<T>> EqualBatches(const Batch<T>& rows) {
  const int64_t count = (rows.rows + 255) / 256;
  std::vector<Batch<T>> batches;
  for (int64_t i = 0; i < count; ++i) {
    batches.push_back(
        RowRange(rows, rows.rows * i / count, rows.rows * (i + 1) / count));
  }
  return batches;
}

// Replaces the running statistics in `w` by their mean over EqualBatches(rows),
// like torch.optim.swa_utils.update_bn, at the cost of one gradient. Layers
// that training does not update and all other buffers keep their values. The
// model must have checked the rows. Returns InvalidArgument if there is
// BatchNorm and fewer than two rows, or an error of the model. T is float or
// double.
template <typename T>
absl::Status RecomputeBatchNorm(const Model<T>& model, const Batch<T>& rows,
                                absl::Span<T> w);

// Like the above, but shuffles the rows first.
template <typename T>
absl::Status RecomputeBatchNorm(const Model<T>& model, const Dataset<T>& rows,
                                ParameterVector* parameters) {
  if (!HasBatchNorm(model.spec())) return absl::OkStatus();
  return RecomputeBatchNorm(model, InRandomOrder(rows).All(),
                            parameters->As<T>());
}

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_CURVATURE_BATCH_NORM_H_

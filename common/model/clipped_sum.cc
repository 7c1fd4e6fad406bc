#include "common/model/clipped_sum.h"

#include <algorithm>
#include <utility>

#include "common/base/log.h"
#include "common/kernels/kernels.h"
#include "common/model/clipping.h"

namespace parley {
namespace {

constexpr size_t kClippedBlockRows = 256;  // kClippedFraction depends on this.

}  // namespace

template <typename T>
bool TakesUnit(const Model<T>& model, const Batch<T>& all,
               absl::Span<const int64_t> rows) {
  return std::all_of(rows.begin(), rows.end(), [&](int64_t row) {
    return model.clipping()->TakesRow(all, row);
  });
}

template <typename T>
ClippedSum<T>::ClippedSum(const Model<T>& model, BatchSource<T>& source,
                          absl::Span<const T> w,
                          absl::Span<const double> class_weights,
                          double clip_norm)
    : model_(model),
      source_(source),
      w_(w),
      class_weights_(class_weights.begin(), class_weights.end()),
      limit_(kClippedFraction * clip_norm),
      part_(w.size()),
      total_(w.size()) {
  PARLEY_CHECK(model.clipping() != nullptr);
  PARLEY_CHECK(std::ssize(w) == model.spec().elements());
}

template <typename T>
void ClippedSum<T>::Add(absl::Span<const int64_t> rows) {
  if (!TakesUnit(model_, source_.All(), rows)) return;
  if (rows.size() == 1) {
    waiting_.push_back(rows[0]);
    if (waiting_.size() == kClippedBlockRows) AddWaitingRows();
    return;
  }
  // The gradient is formed, because a norm from the rows' Gram matrices loses
  // its digits if their gradients nearly cancel, and may then be too small.
  model_.LossAndGradient(w_, Gather(rows), absl::MakeSpan(part_), workspace_);
  const int64_t n = std::ssize(part_);
  const T factor = ClipFactor<T>(SquaredNorm(n, part_.data()), limit_);
  if (factor > 0) KernelsFor<T>().fold(n, factor, part_.data(), total_.data());
}

template <typename T>
void ClippedSum<T>::Finish(absl::Span<T> sum) {
  PARLEY_CHECK(sum.size() == total_.size());
  if (!waiting_.empty()) AddWaitingRows();
  for (size_t i = 0; i < sum.size(); ++i) {
    sum[i] = static_cast<T>(std::exchange(total_[i], 0.0));
  }
}

template <typename T>
Batch<T> ClippedSum<T>::Gather(absl::Span<const int64_t> rows) {
  Batch<T> batch = source_.Gather(rows);
  if (!class_weights_.empty()) batch.class_weight = class_weights_.data();
  return batch;
}

template <typename T>
void ClippedSum<T>::AddWaitingRows() {
  std::fill(part_.begin(), part_.end(), T{0});
  model_.clipping()->AddClippedRows(w_, Gather(waiting_), limit_,
                                    absl::MakeSpan(part_), workspace_);
  KernelsFor<T>().fold(std::ssize(part_), 1, part_.data(), total_.data());
  waiting_.clear();
}

template bool TakesUnit(const Model<float>&, const Batch<float>&,
                        absl::Span<const int64_t>);
template bool TakesUnit(const Model<double>&, const Batch<double>&,
                        absl::Span<const int64_t>);
template class ClippedSum<float>;
template class ClippedSum<double>;

}  // namespace parley

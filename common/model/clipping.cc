#include "common/model/clipping.h"

#include <algorithm>
#include <cmath>
#include <limits>

#include "common/kernels/kernels.h"
#include "common/model/batch_ops.h"

namespace parley {
namespace {

// Returns false for NaN too.
template <typename T>
bool FitsIn(double squares) {
  return squares <= static_cast<double>(std::numeric_limits<T>::max());
}

}  // namespace

template <typename T>
double SquaredNorm(int64_t n, const T* x) {
  // Short pieces bound the rounding error. What underflows in one piece is less
  // than the smallest normal number.
  constexpr int64_t kPiece = 2048;
  constexpr double kUnderflow = std::numeric_limits<T>::min();
  const Kernels<T>& k = KernelsFor<T>();
  double squares = 0;
  for (int64_t at = 0; at < n; at += kPiece) {
    const T piece = k.dot(std::min(kPiece, n - at), x + at, x + at);
    squares += static_cast<double>(piece) + kUnderflow;
  }
  return FitsIn<T>(squares) ? squares : std::numeric_limits<double>::infinity();
}

template <typename T>
T ClipFactor(double squares, double limit) {
  if (!FitsIn<T>(squares)) return 0;
  const double norm = std::sqrt(squares);
  return norm > limit ? static_cast<T>(limit / norm) : T{1};
}

template <typename T>
double DensePass<T>::Squares(int64_t row) const {
  const double of_input =
      input.sparse()
          ? SquaredNorm(input.row_begin[row + 1] - input.row_begin[row],
                        input.value + input.row_begin[row])
          : SquaredNorm(input.features, input.dense + row * input.features);
  return (of_input + (bias_sum != nullptr ? 1 : 0)) *
         SquaredNorm(outputs, delta + row * outputs);
}

template <typename T>
void DensePass<T>::AddScaled(absl::Span<const T> factors) const {
  const Kernels<T>& k = KernelsFor<T>();
  // Each run of rows between two that are left out is one matrix product.
  for (int64_t begin = 0, end = 0; begin < input.rows; begin = ++end) {
    for (; end < input.rows && factors[end] > 0; ++end) {
      k.scale(outputs, factors[end], delta + end * outputs);
    }
    if (end == begin) continue;
    const T* const scaled = delta + begin * outputs;
    AddTransposed(RowRange(input, begin, end), outputs, scaled, weight_sum);
    if (bias_sum != nullptr) {
      k.column_sums(end - begin, outputs, scaled, bias_sum);
    }
  }
}

template double SquaredNorm(int64_t, const float*);
template double SquaredNorm(int64_t, const double*);
template float ClipFactor(double, double);
template double ClipFactor(double, double);
template struct DensePass<float>;
template struct DensePass<double>;

}  // namespace parley

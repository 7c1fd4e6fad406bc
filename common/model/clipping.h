// Gradient clipping for single rows, as DP-SGD needs it (Abadi et al. 2016),
// and the parts from which the built-in models make it.
#ifndef PARLEY_COMMON_MODEL_CLIPPING_H_
#define PARLEY_COMMON_MODEL_CLIPPING_H_

#include <cstdint>

#include "absl/types/span.h"
#include "common/model/batch.h"
#include "common/model/model.h"

namespace parley {

// Immutable and thread-safe, like the model that returns it. ClippedSum
// (clipped_sum.h) builds on it, and adds persons and a margin for rounding.
template <typename T>
class ClippingModel {
 public:
  virtual ~ClippingModel() = default;

  // Returns false if the row has a class or a token that the model lacks. Such
  // a row must not be passed to the model. Any other numbers may be.
  virtual bool TakesRow(const Batch<T>& batch, int64_t row) const = 0;

  // Adds each row's gradient, times its class weight and scaled by ClipFactor,
  // to `sum`.
  virtual void AddClippedRows(absl::Span<const T> w, const Batch<T>& batch,
                              double limit, absl::Span<T> sum,
                              Workspace<T>& workspace) const = 0;
};

// Returns the sum of the squares, with a relative error below 2e-5. Squares
// that underflow are rounded up. The result is infinite if it exceeds the
// largest T, which keeps the products of clipped numbers far from underflow.
template <typename T>
double SquaredNorm(int64_t n, const T* x);

// Returns the factor, at most 1, that brings a gradient of this squared norm
// within `limit`. Returns 0 if `squares` is not a finite T. The caller must
// then leave the gradient out, because 0 times NaN is NaN.
template <typename T>
T ClipFactor(double squares, double limit);

// A fully connected layer after the backward pass over some rows. A row's
// gradient is the outer product of its delta and its input, so its squared norm
// is (‖input‖² + 1)·‖delta‖² with a bias, and it need not be formed (Goodfellow
// 2015, "Efficient Per-Example Gradient Computations"). Owns nothing.
template <typename T>
struct DensePass {
  Batch<T> input;
  int64_t outputs = 0;
  T* delta = nullptr;  // The loss's derivative by the outputs: rows×outputs.
  T* weight_sum = nullptr;  // outputs×features
  T* bias_sum = nullptr;    // Null if the layer has no bias.

  // Returns the squared norm of the row's gradient in this layer.
  double Squares(int64_t row) const;
  // Adds each row's gradient times its factor to the sums, leaving out rows
  // whose factor is 0. Overwrites `delta`.
  void AddScaled(absl::Span<const T> factors) const;
};

}  // namespace parley

#endif  // PARLEY_COMMON_MODEL_CLIPPING_H_

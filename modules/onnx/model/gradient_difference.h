// Hessian-vector products for models that provide only gradients.
#ifndef PARLEY_MODULES_ONNX_MODEL_GRADIENT_DIFFERENCE_H_
#define PARLEY_MODULES_ONNX_MODEL_GRADIENT_DIFFERENCE_H_

#include "absl/types/span.h"
#include "common/model/model.h"

namespace parley {

// Writes H·v ≈ (∇L(w + h·v) − ∇L(w − h·v)) / 2h to `out`. Buffers do not move,
// and their part of `out` is 0. Both gradients use the same dropout masks.
// Unlike the exact product, this one includes the kinks (of ReLU or pooling)
// that lie between the two points. It costs two to eight gradients, because h
// is adapted to v. Errors are reported through `workspace`.
void HessianTimesByDifference(const Model<float>& model,
                              absl::Span<const float> w,
                              absl::Span<const float> v,
                              const Batch<float>& batch, absl::Span<float> out,
                              Workspace<float>& workspace);

}  // namespace parley

#endif  // PARLEY_MODULES_ONNX_MODEL_GRADIENT_DIFFERENCE_H_

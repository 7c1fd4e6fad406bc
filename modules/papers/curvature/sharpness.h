// Measures the curvature of a loss at a point, using Hessian-vector products.
#ifndef PARLEY_MODULES_PAPERS_CURVATURE_SHARPNESS_H_
#define PARLEY_MODULES_PAPERS_CURVATURE_SHARPNESS_H_

#include <vector>

#include "common/base/random.h"
#include "common/model/parameters.h"
#include "modules/papers/curvature/point.h"
#include "modules/papers/curvature/probe_loss.h"
#include "modules/papers/curvature/sample_mean.h"

namespace parley {

// Returns a·b for each layer. Each tensor of `spec` counts as a layer, because
// weights and biases are rescaled by different factors.
std::vector<double> InnerProductsByLayer(const ParameterSpec& spec,
                                         const Point& a, const Point& b);

struct HessianTraces {
  SampleMean whole;                // Tr H
  std::vector<SampleMean> layers;  // Tr H_l, of the block on the diagonal
  // Σ_l Tr H_l·‖w_l‖². This is invariant under any rescaling w_l → c_l·w_l that
  // preserves the loss, as between ReLU layers, because H_l → H_l/c_l².
  SampleMean scale_free;
};

// Uses Hutchinson's estimator: for random signs v, E[v_l·(H·v)_l] = Tr H_l. One
// Hessian-vector product per draw serves all layers.
HessianTraces EstimateTraces(ProbeLoss& loss, const Point& w, int draws,
                             Rng rng);

// Estimates λ₁, the largest eigenvalue of H (not the largest in magnitude),
// from below, with `steps` >= 1 Lanczos iterations of one product each.
double LargestEigenvalue(ProbeLoss& loss, const Point& w, int steps, Rng rng);

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_CURVATURE_SHARPNESS_H_

// Measures how the disagreement of peers affects their mean model w̄. According
// to arXiv 2306.02913, w̄ descends E_ε L(w̄ + ε), ε ~ N(0, Ξ), instead of L(w̄),
// up to a third-order residual in δ_j = w_j − w̄ (average-direction SAM).
//
// AverageDirectionReport::numbers, with H the Hessian of L at w̄:
//   "rows"               the number of rows over which L is averaged
//   "loss", "accuracy"   at w̄; with "peers_", the mean over the peers
//   "consensus"          Tr Ξ
//   "third_moment"       mean_j ‖δ_j‖³
//   "gap_sampled"        E_ε L(w̄ + ε) − L(w̄)
//   "gap_peers"          mean_j L(w_j) − L(w̄)
//   "gap_hessian"        ½ Tr(HΞ) = ½ mean_j δ_j·H·δ_j
//   "gradient_norm"      ‖∇L(w̄)‖
//   "gradient_shift"     ‖mean_j ∇L(w_j) − ∇L(w̄)‖
//   "gradient_residual"  ‖mean_j ∇L(w_j) − E_ε ∇L(w̄ + ε)‖
//   "residual_order"     log₂ of the factor by which halving all δ_j shrinks
//                        the residual, if L is smooth and it exceeds rounding
//   "hessian_trace", "scale_free_sharpness", "largest_eigenvalue" (sharpness.h)
//   "gradient_change"    ‖∇L(w̄) − ∇L(w̄′)‖/‖w̄ − w̄′‖, for the previous mean w̄′;
//                        with "peers_", the same for mean_j ∇L(w_j)
//   NAME + "_error"      the standard error, if there were at least two draws
// Per layer: "consensus", "squared_norm" of w̄, "hessian_trace". Per peer:
// "loss", "accuracy", "squared_distance" to w̄. Non-finite values are omitted.
#ifndef PARLEY_MODULES_PAPERS_CURVATURE_AVERAGE_DIRECTION_H_
#define PARLEY_MODULES_PAPERS_CURVATURE_AVERAGE_DIRECTION_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/files/peer_models.h"
#include "common/model/parameters.h"
#include "common/report/round_report.h"
#include "modules/papers/curvature/point.h"
#include "modules/papers/curvature/probe_loss.h"

namespace parley {

// See message AverageDirection in run.proto. In addition, each peer costs one
// evaluation, one gradient and one Hessian-vector product.
struct AverageDirectionOptions {
  int draws = 0;
  int hutchinson_draws = 0;
  int lanczos_steps = 0;
  // Set if L has no kinks. Measures "residual_order", doubling the gradients.
  bool smooth = false;
  // These select the random streams.
  uint64_t seed = 0;
  int64_t round = 0;
};

// State carried from one measurement to the next; empty before the first.
struct PathPoint {
  Point mean;
  Point gradient;
  Point peers_gradient;
};

// Requires at least one peer. Updates `path`. Ignores any buffers that follow
// the parameters of `loss`. Returns its failure, or Cancelled if it was
// stopped.
absl::StatusOr<AverageDirectionReport> MeasureAverageDirection(
    ProbeLoss& loss, const std::vector<NamedModel>& peers,
    const AverageDirectionOptions& options, PathPoint* path);

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_CURVATURE_AVERAGE_DIRECTION_H_

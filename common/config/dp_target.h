// The target of a regression with privacy.dp. Clipped steps are too short to
// reach a target of any scale, so privacy.dp.target states that scale.
#ifndef PARLEY_COMMON_CONFIG_DP_TARGET_H_
#define PARLEY_COMMON_CONFIG_DP_TARGET_H_

#include "parley/v1/run.pb.h"

namespace parley {

// Returns whether the model is built in and has the squared loss.
inline bool HasSquaredLoss(const v1::Model& model) {
  return model.has_linear_regression() ||
         model.mlp().loss() == v1::Mlp::SQUARED ||
         model.trees().loss() == v1::Mlp::SQUARED;
}

// Returns whether such a model has an intercept, which is its last parameter.
inline bool HasIntercept(const v1::Model& model) {
  return model.linear_regression().bias() || model.has_mlp();
}

// Returns whether the survey is still to measure the target.
inline bool MeasuresTarget(const v1::Dp& dp) {
  return dp.has_target() && !dp.target().has_deviation();
}

// Returns the scale of the losses, which is 1 if the target's is not known.
inline double TargetVariance(const v1::Dp& dp) {
  const v1::DpTarget& target = dp.target();
  return target.has_deviation() ? target.deviation() * target.deviation() : 1;
}

// Returns the value at which a unit's loss is cut off in an evaluation.
inline double MaxUnitLoss(const v1::Dp& dp) {
  return dp.has_max_loss() ? dp.max_loss() : 4 * TargetVariance(dp);
}

// The way out that warnings about an unknown scale give.
inline constexpr char kStateTarget[] =
    "unless the target is standardized, state its approximate scale with "
    "privacy.dp.target { mean: ... deviation: ... }";

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_DP_TARGET_H_

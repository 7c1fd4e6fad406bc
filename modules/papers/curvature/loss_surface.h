// The loss on a plane through a model's parameters, spanned by two random
// filter-normalized directions (Li et al. 2018, "Visualizing the loss landscape
// of neural nets").
#ifndef PARLEY_MODULES_PAPERS_CURVATURE_LOSS_SURFACE_H_
#define PARLEY_MODULES_PAPERS_CURVATURE_LOSS_SURFACE_H_

#include <cstdint>
#include <functional>
#include <vector>

#include "absl/status/statusor.h"
#include "common/data/dataset.h"
#include "common/model/model.h"

namespace parley {

struct LossSurfaceOptions {
  int points = 11;  // Per side, at least 2. If odd, one is at the centre.
  double radius = 1;
  uint64_t seed = 0;
};

// Returns points × points mean losses, row by row, at w + a·d₁ + b·d₂, where a
// (columns) and b (rows) rise from −radius to radius. Each filter of d₁ and d₂
// (the weights of one output) has the norm of that filter of w, so rescaling a
// filter does not change the picture. Biases, BatchNorm's parameters and
// buffers do not move. The loss is in evaluation mode, with the running
// statistics in `parameters`. The model must have checked the rows.
//
// Returns Cancelled if `keep_going` returns false before a point, or an error
// of the model. T is float or double.
template <typename T>
absl::StatusOr<std::vector<double>> MeasureLossSurface(
    const Model<T>& model, const ParameterVector& parameters,
    const Dataset<T>& rows, const LossSurfaceOptions& options,
    const std::function<bool()>& keep_going = nullptr);

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_CURVATURE_LOSS_SURFACE_H_

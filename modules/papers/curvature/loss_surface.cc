#include "modules/papers/curvature/loss_surface.h"

#include <cmath>

#include "common/base/log.h"
#include "common/base/random.h"
#include "common/base/status_macros.h"
#include "modules/papers/curvature/point.h"

namespace parley {
namespace {

// Returns the number of weights in each filter, or 0 if `tensor` has none.
int64_t FilterSizeOf(const TensorSpec& tensor) {
  if (tensor.elements() == 0) return 0;
  if (tensor.shape.size() >= 2) return tensor.elements() / tensor.shape[0];
  return tensor.name == "weight" ? tensor.elements() : 0;  // A linear model's.
}

template <typename T>
Point FilterNormalizedDirection(const Model<T>& model, absl::Span<const T> w,
                                Rng& rng) {
  const ParameterSpec& spec = model.spec();
  Point direction(w.size());
  for (size_t t = 0; t < spec.tensors().size(); ++t) {
    const int64_t size = FilterSizeOf(spec.tensors()[t]);
    if (size == 0 || spec.offset(t) >= model.learned()) continue;
    const int64_t end = spec.offset(t) + spec.tensors()[t].elements();
    for (int64_t begin = spec.offset(t); begin < end; begin += size) {
      double wanted = 0, drawn = 0;
      for (int64_t i = begin; i < begin + size; ++i) {
        direction[i] = rng.Normal();
        drawn += direction[i] * direction[i];
        wanted += double{w[i]} * w[i];
      }
      const double factor = std::sqrt(wanted / drawn);
      for (int64_t i = begin; i < begin + size; ++i) direction[i] *= factor;
    }
  }
  return direction;
}

}  // namespace

template <typename T>
absl::StatusOr<std::vector<double>> MeasureLossSurface(
    const Model<T>& model, const ParameterVector& parameters,
    const Dataset<T>& rows, const LossSurfaceOptions& options,
    const std::function<bool()>& keep_going) {
  PARLEY_CHECK(options.points >= 2);
  const absl::Span<const T> w = parameters.As<T>();
  Rng rng(options.seed, "loss surface");
  const Point across = FilterNormalizedDirection(model, w, rng);
  const Point up = FilterNormalizedDirection(model, w, rng);
  const auto coordinate = [&](int i) {
    return options.radius * (2.0 * i / (options.points - 1) - 1);
  };
  Workspace<T> workspace;
  std::vector<T> at(w.size());
  std::vector<double> losses;
  for (int row = 0; row < options.points; ++row) {
    for (int column = 0; column < options.points; ++column) {
      if (keep_going && !keep_going()) {
        return absl::CancelledError("the loss surface was interrupted");
      }
      const double a = coordinate(column), b = coordinate(row);
      for (size_t i = 0; i < w.size(); ++i) {
        at[i] = static_cast<T>(w[i] + a * across[i] + b * up[i]);
      }
      const EvalSums sums = model.Evaluate(at, rows.All(), workspace);
      PARLEY_RETURN_IF_ERROR(workspace.TakeFailure());
      losses.push_back(sums.loss / sums.LossWeight());
    }
  }
  return losses;
}

template absl::StatusOr<std::vector<double>> MeasureLossSurface(
    const Model<float>&, const ParameterVector&, const Dataset<float>&,
    const LossSurfaceOptions&, const std::function<bool()>&);
template absl::StatusOr<std::vector<double>> MeasureLossSurface(
    const Model<double>&, const ParameterVector&, const Dataset<double>&,
    const LossSurfaceOptions&, const std::function<bool()>&);

}  // namespace parley

#include "modules/papers/analysis/least_squares.h"

#include <algorithm>
#include <cmath>

#include "absl/status/status.h"

namespace parley {

absl::StatusOr<LineFit> FitLine(absl::Span<const double> x,
                                absl::Span<const double> y) {
  const auto finite = [](double v) { return std::isfinite(v); };
  if (x.size() != y.size() || x.size() < 3 ||
      !std::all_of(x.begin(), x.end(), finite) ||
      !std::all_of(y.begin(), y.end(), finite)) {
    return absl::InvalidArgumentError(
        "fitting a line needs at least 3 points, all of them finite");
  }
  const double n = static_cast<double>(x.size());
  double mean_x = 0, mean_y = 0;
  for (size_t i = 0; i < x.size(); ++i) {
    mean_x += x[i] / n;
    mean_y += y[i] / n;
  }
  double xx = 0, xy = 0, yy = 0;
  for (size_t i = 0; i < x.size(); ++i) {
    xx += (x[i] - mean_x) * (x[i] - mean_x);
    xy += (x[i] - mean_x) * (y[i] - mean_y);
    yy += (y[i] - mean_y) * (y[i] - mean_y);
  }
  if (!(xx > 0)) {
    return absl::InvalidArgumentError(
        "cannot fit a line: all x values are equal");
  }
  LineFit fit;
  fit.points = static_cast<int64_t>(x.size());
  fit.slope = xy / xx;
  fit.intercept = mean_y - fit.slope * mean_x;
  double residuals = 0;
  for (size_t i = 0; i < x.size(); ++i) {
    const double r = y[i] - fit.intercept - fit.slope * x[i];
    residuals += r * r;
  }
  fit.r_squared = yy > 0 ? 1 - residuals / yy : 1;
  return fit;
}

}  // namespace parley

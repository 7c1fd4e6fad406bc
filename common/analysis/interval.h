// Confidence intervals for a mean over independent repetitions, such as seeds.
#ifndef PARLEY_COMMON_ANALYSIS_INTERVAL_H_
#define PARLEY_COMMON_ANALYSIS_INTERVAL_H_

#include <cstdint>
#include <limits>

#include "absl/types/span.h"

namespace parley {

inline constexpr double kNoNumber = std::numeric_limits<double>::quiet_NaN();

// A mean with its 95 % confidence interval. The ends are NaN if there are fewer
// than two values, and the mean is NaN if there are none.
struct Interval {
  int64_t count = 0;  // the number of values
  double mean = kNoNumber;
  double low = kNoNumber;
  double high = kNoNumber;

  bool has_ends() const { return count > 1; }
  // Compare the whole interval with `x`. All return false if it has no ends.
  bool Above(double x) const { return low > x; }
  bool Below(double x) const { return high < x; }
  bool Holds(double x) const { return low <= x && x <= high; }
};

// Returns x̄ ± t·s/√n, with Student's t for n − 1 degrees of freedom. Values
// that are not finite are skipped and not counted.
Interval MeanInterval(absl::Span<const double> values);

// Returns the geometric mean: the exponential of the MeanInterval of the
// logarithms. Values <= 0 are also skipped.
Interval GeometricInterval(absl::Span<const double> values);

}  // namespace parley

#endif  // PARLEY_COMMON_ANALYSIS_INTERVAL_H_

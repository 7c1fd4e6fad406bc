// Confidence intervals for a mean over independent repetitions, such as seeds.
#ifndef PARLEY_MODULES_STATISTICS_MATH_INTERVAL_H_
#define PARLEY_MODULES_STATISTICS_MATH_INTERVAL_H_

#include <cstdint>
#include <limits>
#include <vector>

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

// Returns one field of each run.
template <typename Run>
std::vector<double> FieldOfRuns(const std::vector<Run>& runs,
                                double Run::*field) {
  std::vector<double> values;
  values.reserve(runs.size());
  for (const Run& run : runs) values.push_back(run.*field);
  return values;
}

// Returns a − b for each repetition that both have.
std::vector<double> Differences(const std::vector<double>& a,
                                const std::vector<double>& b);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_MATH_INTERVAL_H_

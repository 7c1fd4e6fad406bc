// A straight line through points.
#ifndef PARLEY_MODULES_PAPERS_ANALYSIS_LEAST_SQUARES_H_
#define PARLEY_MODULES_PAPERS_ANALYSIS_LEAST_SQUARES_H_

#include <cstdint>

#include "absl/status/statusor.h"
#include "absl/types/span.h"

namespace parley {

struct LineFit {
  int64_t points = 0;
  double slope = 0;
  double intercept = 0;
  double r_squared = 0;  // 1 where all y are equal
};

// y ≈ intercept + slope·x by ordinary least squares. InvalidArgument: as many y
// as x are needed, at least 3, finite, and not all x the same.
absl::StatusOr<LineFit> FitLine(absl::Span<const double> x,
                                absl::Span<const double> y);

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_ANALYSIS_LEAST_SQUARES_H_

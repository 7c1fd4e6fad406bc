// Robust covariances. Only this folder's sources include it.
#ifndef PARLEY_MODULES_STATISTICS_FIT_SANDWICH_H_
#define PARLEY_MODULES_STATISTICS_FIT_SANDWICH_H_

#include <Eigen/Core>
#include <algorithm>
#include <cstdint>

#include "modules/statistics/fit/derivatives.h"
#include "modules/statistics/fit/original_units.h"

namespace parley {

template <typename Numbers>
Eigen::MatrixXd SquareMatrix(const Numbers& numbers, const FitDesign& design) {
  return Eigen::MatrixXd::Map(numbers.data(), design.shape.terms(),
                              design.shape.terms());
}

// Returns the covariance of White 1980, in the original units.
template <typename Numbers>
Eigen::MatrixXd Sandwich(const FitDesign& design, const OriginalUnits& units,
                         const Numbers& inverse, const Derivatives& products) {
  const Eigen::MatrixXd bread = units.map * SquareMatrix(inverse, design);
  return bread * SquareMatrix(products.information, design) * bread.transpose();
}

// Returns a count among the extra sums, or 0 if it is missing or invalid.
inline uint32_t ExtraCount(const Derivatives& at, size_t index) {
  const double count = index < at.extras.size() ? at.extras[index] : 0;
  return count > 0 && count <= static_cast<double>(at.rows)
             ? static_cast<uint32_t>(count)
             : 0;
}

// The clusters' gradients add up to 0, so the sandwich is singular unless they
// outnumber the coefficients.
inline int64_t ClustersNeeded(int64_t coefficients) {
  constexpr int64_t kMinClusters = 10;
  return std::max(kMinClusters, coefficients + 1);
}

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_FIT_SANDWICH_H_

#ifndef PARLEY_MODULES_STATISTICS_MATH_COARSE_WEIGHT_H_
#define PARLEY_MODULES_STATISTICS_MATH_COARSE_WEIGHT_H_

#include <cmath>

namespace parley {

// Rounds the mean weight of a block of rows by up to 2.2%. A subgroup has other
// blocks, and two exact sums could differ by the weight of one row.
inline double CoarseWeight(double mean) {
  return mean > 0 ? std::exp2(std::round(16 * std::log2(mean)) / 16) : 0;
}

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_MATH_COARSE_WEIGHT_H_

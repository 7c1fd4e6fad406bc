#include "common/statistics/distributions.h"

#include <cmath>
#include <unsupported/Eigen/SpecialFunctions>

namespace parley {

double ChiSquaredTail(double x, double degrees) {
  return x <= 0 ? 1 : Eigen::numext::igammac(degrees / 2, x / 2);
}

// Abramowitz and Stegun 1964, 26.7.1.
double TwoSidedTail(double t, double degrees) {
  if (std::isinf(degrees)) return std::erfc(std::abs(t) / std::sqrt(2.0));
  return Eigen::numext::betainc(degrees / 2, 0.5, degrees / (degrees + t * t));
}

double CriticalValue(double probability, double degrees) {
  double low = 0;
  double high = 1;
  while (TwoSidedTail(high, degrees) > probability) high *= 2;
  for (int i = 0; i < 60; ++i) {
    const double middle = (low + high) / 2;
    (TwoSidedTail(middle, degrees) > probability ? low : high) = middle;
  }
  return high;
}

}  // namespace parley

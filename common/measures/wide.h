// Numbers of twice a double's precision, as the sum of two doubles (Dekker
// 1971, "A floating-point technique for extending the available precision").
#ifndef PARLEY_COMMON_MEASURES_WIDE_H_
#define PARLEY_COMMON_MEASURES_WIDE_H_

#include <cmath>

#include "common/measures/exact_sum.h"

namespace parley {

struct Wide {
  double high = 0;
  double low = 0;  // at most half a unit in the last place of `high`

  double Round() const { return high + low; }
};

// Rounds an exact sum to twice a double's precision.
inline Wide WideOf(const ExactSum& sum) {
  const double high = sum.ToDouble();
  ExactSum rest = sum;
  rest.Add(-high);
  return {high, rest.ToDouble()};
}

// Returns a + b exactly.
inline Wide ExactlyAdd(double a, double b) {
  const double sum = a + b;
  const double of_b = sum - a;
  return {sum, (a - (sum - of_b)) + (b - of_b)};
}

// Returns a·b exactly, unless it underflows.
inline Wide ExactlyMultiply(double a, double b) {
  const double product = a * b;
  return {product, std::fma(a, b, -product)};
}

inline Wide operator+(Wide a, Wide b) {
  const Wide high = ExactlyAdd(a.high, b.high);
  const Wide low = ExactlyAdd(a.low, b.low);
  const Wide sum = ExactlyAdd(high.high, high.low + low.high);
  return ExactlyAdd(sum.high, sum.low + low.low);
}

inline Wide operator-(Wide a, Wide b) { return a + Wide{-b.high, -b.low}; }

inline Wide operator*(Wide a, Wide b) {
  const Wide product = ExactlyMultiply(a.high, b.high);
  return ExactlyAdd(product.high,
                    product.low + (a.high * b.low + a.low * b.high));
}

inline Wide operator/(Wide a, double b) {
  const double quotient = a.high / b;
  const Wide rest = a - ExactlyMultiply(quotient, b);
  return ExactlyAdd(quotient, rest.Round() / b);
}

}  // namespace parley

#endif  // PARLEY_COMMON_MEASURES_WIDE_H_

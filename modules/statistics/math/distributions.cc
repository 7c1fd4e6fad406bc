#include "modules/statistics/math/distributions.h"

#include <math.h>

#include <cmath>
#include <utility>

namespace parley {
namespace {

// With many degrees of freedom, large logarithms cancel and the expansions take
// many terms. Eigen's functions, in double and with a fixed number of terms,
// then lose digits.
using Extended = long double;
constexpr Extended kLastDigit = 1e-17L;

Extended LogOfGamma(Extended x) {
  int sign = 0;  // std::lgamma would write it to a global variable.
  return lgammal_r(x, &sign);
}

// Evaluates b0 + a1 / (b1 + a2 / (b2 + ...)) by Lentz's method, given b0 != 0
// and a function from n to (an, bn).
template <typename Terms>
Extended ContinuedFraction(Extended first, Terms terms) {
  const auto nonzero = [](Extended x) { return x == 0 ? 1e-300L : x; };
  Extended value = first, c = first, d = INFINITY;
  for (int n = 1, settled = 0; settled < 2; ++n) {
    const auto [a, b] = terms(n);
    // Both round alike, so that their quotient reaches 1.
    d = nonzero(b + a / d);
    c = nonzero(b + a / c);
    value *= c / d;
    settled = std::abs(c / d - 1) > kLastDigit ? 0 : settled + 1;
  }
  return value;
}

// Returns I_x(a, b) for x = odds / (1 + odds), by Abramowitz and Stegun 1964,
// 26.5.8. It converges quickly if odds < (a + 1) / (b + 1).
Extended IncompleteBeta(Extended a, Extended b, Extended odds) {
  const Extended x = odds / (1 + odds);
  const Extended factor =
      std::exp(LogOfGamma(a + b) - LogOfGamma(a) - LogOfGamma(b) -
               a * std::log1p(1 / odds) - b * std::log1p(odds));
  return factor / a / ContinuedFraction(1, [&](int n) {
           const int m = n / 2;
           const Extended above = n % 2 == 0 ? m * (b - m)  //
                                             : -(a + m) * (a + b + m);
           return std::pair(above * x / ((a + n - 1) * (a + n)), Extended{1});
         });
}

}  // namespace

// Abramowitz and Stegun 1964, 6.5.29 and the even part of 6.5.31.
double ChiSquaredTail(double x, double degrees) {
  if (x <= 0) return 1;
  if (std::isinf(x)) return 0;
  const Extended a = degrees / 2, half = x / 2;
  const Extended factor = std::exp(a * std::log(half) - half - LogOfGamma(a));
  if (half >= a + 1) {
    const Extended first = half + 1 - a;
    return static_cast<double>(factor / ContinuedFraction(first, [&](int n) {
                                 return std::pair(n * (a - n), first + 2 * n);
                               }));
  }
  Extended term = 1 / a, sum = term;
  for (int n = 1; term > kLastDigit * sum; ++n) sum += term *= half / (a + n);
  return static_cast<double>(1 - factor * sum);
}

// Abramowitz and Stegun 1964, 26.7.1.
double TwoSidedTail(double t, double degrees) {
  // Where t is 0 or not finite, all these distributions agree.
  if (std::isinf(degrees) || t == 0 || !std::isfinite(t)) {
    return std::erfc(std::abs(t) / std::sqrt(2.0));
  }
  const Extended a = degrees / 2, odds = degrees / (Extended{t} * t);
  return static_cast<double>(odds < (a + 1) / 1.5
                                 ? IncompleteBeta(a, 0.5, odds)
                                 : 1 - IncompleteBeta(0.5, a, 1 / odds));
}

// Abramowitz and Stegun 1964, 26.6.2.
double FisherTail(double f, double numerator_degrees,
                  double denominator_degrees) {
  if (f <= 0) return 1;
  if (std::isinf(f)) return 0;
  const Extended a = denominator_degrees / 2, b = numerator_degrees / 2;
  const Extended odds = a / (b * f);
  return static_cast<double>(odds < (a + 1) / (b + 1)
                                 ? IncompleteBeta(a, b, odds)
                                 : 1 - IncompleteBeta(b, a, 1 / odds));
}

double CriticalValue(double probability, double degrees, double tolerance) {
  double low = 0;
  double high = 1;
  while (TwoSidedTail(high, degrees) > probability) high *= 2;
  for (int i = 0; i < 60; ++i) {
    const double middle = (low + high) / 2;
    if (high - low <= tolerance * high) return middle;
    (TwoSidedTail(middle, degrees) > probability ? low : high) = middle;
  }
  return high;
}

}  // namespace parley

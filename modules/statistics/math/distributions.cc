#include "modules/statistics/math/distributions.h"

#include <boost/math/special_functions/beta.hpp>
#include <boost/math/special_functions/erf.hpp>
#include <boost/math/special_functions/gamma.hpp>
#include <cmath>
#include <numbers>

namespace parley {
namespace {

namespace policies = boost::math::policies;

// An invalid argument gives NaN instead of an exception.
using Quiet =
    policies::policy<policies::domain_error<policies::ignore_error>,
                     policies::overflow_error<policies::ignore_error>,
                     policies::rounding_error<policies::ignore_error>,
                     policies::evaluation_error<policies::ignore_error>>;

}  // namespace

double ChiSquaredTail(double x, double degrees) {
  if (std::isnan(x + degrees)) return NAN;
  if (x <= 0) return 1;
  if (std::isinf(x)) return 0;
  return boost::math::gamma_q(degrees / 2, x / 2, Quiet());
}

double TwoSidedTail(double t, double degrees) {
  // Where t is 0 or not finite, all these distributions agree.
  if (std::isinf(degrees) || t == 0 || !std::isfinite(t))
    return std::erfc(std::abs(t) / std::numbers::sqrt2);
  return FisherTail(t * t, 1, degrees);
}

// Abramowitz and Stegun 1964, 26.6.2. Of x and 1 - x, only the smaller one is
// exact.
double FisherTail(double f, double numerator_degrees,
                  double denominator_degrees) {
  if (std::isnan(f + numerator_degrees + denominator_degrees)) return NAN;
  if (f <= 0) return 1;
  if (std::isinf(f)) return 0;
  const double a = denominator_degrees / 2, b = numerator_degrees / 2;
  return a < b * f ? boost::math::ibeta(a, b, a / (a + b * f), Quiet())
                   : boost::math::ibetac(b, a, b * f / (a + b * f), Quiet());
}

double CriticalValue(double probability, double degrees) {
  if (std::isnan(probability + degrees)) return NAN;
  if (std::isinf(degrees))
    return std::numbers::sqrt2 * boost::math::erfc_inv(probability, Quiet());
  double rest = NAN;
  const double x =
      boost::math::ibeta_inv(degrees / 2, 0.5, probability, &rest, Quiet());
  return std::sqrt(degrees * rest / x);
}

}  // namespace parley

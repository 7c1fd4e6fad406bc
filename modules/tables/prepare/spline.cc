#include "modules/tables/prepare/spline.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <numeric>

namespace parley {
namespace {

// Applies the Householder reflection along `v` to `x`.
void Reflect(const std::vector<double>& v, std::vector<double>& x) {
  const double factor = 2 *
                        std::inner_product(v.begin(), v.end(), x.begin(), 0.0) /
                        std::inner_product(v.begin(), v.end(), v.begin(), 0.0);
  for (size_t i = 0; i < x.size(); ++i) x[i] -= factor * v[i];
}

// Returns the Householder vector that clears the entries of `x` after `pivot`
// (Golub and Van Loan, Matrix Computations, section 5.1).
std::vector<double> HouseholderVector(std::vector<double> x, int pivot) {
  std::fill_n(x.begin(), pivot, 0.0);
  const double norm =
      std::sqrt(std::inner_product(x.begin(), x.end(), x.begin(), 0.0));
  x[pivot] += x[pivot] < 0 ? -norm : norm;
  return x;
}

}  // namespace

// The first B-spline is left out, as the intercept replaces it. The basis is
// the part of Q that is orthogonal to the other B-splines' second derivatives
// at the two boundary knots, in the QR decomposition of those derivatives.
NaturalSpline::NaturalSpline(absl::Span<const double> knots)
    : knots_(3, knots.front()) {
  knots_.insert(knots_.end(), knots.begin(), knots.end());
  knots_.insert(knots_.end(), 3, knots.back());
  const int n = size() + 2;
  // The derivatives up to positive factors, which do not change Q.
  std::vector<double> lower(n), upper(n);
  lower[1] = (knots_[4] - knots.front()) / (knots_[5] - knots.front());
  lower[0] = -1 - lower[1];
  upper[n - 3] = (knots.back() - knots_[n]) / (knots.back() - knots_[n - 1]);
  upper[n - 2] = -1 - upper[n - 3];
  upper[n - 1] = 1;
  const std::vector<double> first = HouseholderVector(lower, 0);
  Reflect(first, upper);
  const std::vector<double> second = HouseholderVector(upper, 1);
  weights_.emplace_back(size());
  for (int i = 0; i < n; ++i) {
    std::vector<double> unit(n);
    unit[i] = 1;
    Reflect(first, unit);
    Reflect(second, unit);
    weights_.emplace_back(unit.begin() + 2, unit.end());
  }
}

void NaturalSpline::Evaluate(double x, double* out) const {
  const std::vector<double>& t = knots_;
  const auto span =
      std::upper_bound(t.begin() + 4, t.end() - 4, x) - 1 - t.begin();
  // The values of the B-splines from span - 3 to span. All others are 0.
  std::array<double, 4> b = {1, 0, 0, 0};
  if (x < t.front()) {
    b[1] = 3 * (x - t.front()) / (t[span + 1] - t[span]);
    b[0] = 1 - b[1];
  } else if (x > t.back()) {
    const double step = 3 * (x - t.back()) / (t[span + 1] - t[span]);
    b = {0, 0, -step, 1 + step};
  } else {
    // The recurrence of de Boor, A Practical Guide to Splines, chapter X.
    for (int degree = 1; degree <= 3; ++degree) {
      double carried = 0;
      for (int i = 0; i < degree; ++i) {
        const double left = t[span + i + 1 - degree];
        const double right = t[span + i + 1];
        const double share = b[i] / (right - left);
        b[i] = carried + (right - x) * share;
        carried = (x - left) * share;
      }
      b[degree] = carried;
    }
  }
  for (int j = 0; j < size(); ++j) {
    out[j] = 0;
    for (int i = 0; i < 4; ++i) out[j] += b[i] * weights_[span - 3 + i][j];
  }
}

}  // namespace parley

#include "modules/tables/cli/trial_fit.h"

#include <algorithm>
#include <cmath>

namespace parley {
namespace {

// Solves a·x = b in place by Cholesky's method, reading a's lower triangle.
// Returns false if the other columns explain all but 1e-7 of one.
bool SolveIfRegular(std::vector<double>& a, std::vector<double>& b) {
  const size_t n = b.size();
  for (size_t i = 0; i < n; ++i) {
    for (size_t j = 0; j <= i; ++j) {
      double rest = a[i * n + j];
      for (size_t k = 0; k < j; ++k) rest -= a[i * n + k] * a[j * n + k];
      if (i == j && !(rest > 1e-7 * a[i * n + i])) return false;
      a[i * n + j] = i == j ? std::sqrt(rest) : rest / a[j * n + j];
    }
    for (size_t k = 0; k < i; ++k) b[i] -= a[i * n + k] * b[k];
    b[i] /= a[i * n + i];
  }
  for (size_t i = n; i-- > 0;) {
    for (size_t k = i + 1; k < n; ++k) b[i] -= a[k * n + i] * b[k];
    b[i] /= a[i * n + i];
  }
  return true;
}

// Takes Newton steps on every `stride`-th row. If the targets are separated,
// the steps keep their length instead of shrinking.
bool NewtonConverges(const TrialRows& rows, size_t stride) {
  constexpr int kMostSteps = 20;
  constexpr double kLongestStep = 4;
  const bool poisson = rows.family == TrialRows::Family::kPoisson;
  const size_t n = rows.features + 1;
  std::vector<double> beta(n), x(n, 1.0);
  if (poisson) {
    for (const double y : rows.y) beta.back() += y;
    beta.back() = std::log(beta.back() / static_cast<double>(rows.y.size()));
  }
  for (int steps = 0; steps < kMostSteps; ++steps) {
    std::vector<double> hessian(n * n), step(n);
    for (size_t row = 0; row < rows.y.size(); row += stride) {
      std::copy_n(&rows.x[row * rows.features], rows.features, x.begin());
      double eta = 0;
      for (size_t i = 0; i < n; ++i) eta += beta[i] * x[i];
      const double mean = poisson ? std::exp(eta) : 1 / (1 + std::exp(-eta));
      const double weight = poisson ? mean : mean * (1 - mean);
      for (size_t i = 0; i < n; ++i) {
        step[i] += (rows.y[row] - mean) * x[i];
        const double weighted = weight * x[i];
        for (size_t j = 0; j <= i; ++j) hessian[i * n + j] += weighted * x[j];
      }
    }
    if (!SolveIfRegular(hessian, step)) return false;
    if (rows.family == TrialRows::Family::kLinear) return true;
    double length = 0;
    for (const double part : step) length = std::max(length, std::fabs(part));
    if (length < 1e-4) return true;
    for (size_t i = 0; i < n; ++i) {
      beta[i] += step[i] * std::min(1.0, kLongestStep / length);
    }
  }
  return false;
}

}  // namespace

bool AllowsExactFit(const TrialRows& rows) {
  // If the estimate exists for some of the rows, it exists for all.
  const size_t stride = rows.y.size() / 20'000;
  return (stride > 1 && NewtonConverges(rows, stride)) ||
         NewtonConverges(rows, 1);
}

}  // namespace parley

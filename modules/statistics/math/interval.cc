#include "modules/statistics/math/interval.h"

#include <algorithm>
#include <cmath>
#include <vector>

#include "modules/statistics/math/distributions.h"

namespace parley {

Interval MeanInterval(absl::Span<const double> values) {
  Interval interval;
  double mean = 0, squares = 0;  // by Welford's recurrence
  for (const double x : values) {
    if (!std::isfinite(x)) continue;
    const double off = x - mean;
    mean += off / static_cast<double>(++interval.count);
    squares += off * (x - mean);
  }
  if (interval.count > 0) interval.mean = mean;
  if (!interval.has_ends()) return interval;
  const double n = static_cast<double>(interval.count);
  const double half =
      CriticalValue(0.05, n - 1) * std::sqrt(squares / (n - 1) / n);
  interval.low = mean - half;
  interval.high = mean + half;
  return interval;
}

Interval GeometricInterval(absl::Span<const double> values) {
  std::vector<double> logarithms;
  for (const double x : values) logarithms.push_back(std::log(x));
  const Interval of = MeanInterval(logarithms);
  return {of.count, std::exp(of.mean), std::exp(of.low), std::exp(of.high)};
}

std::vector<double> Differences(const std::vector<double>& a,
                                const std::vector<double>& b) {
  std::vector<double> differences(std::min(a.size(), b.size()));
  for (size_t i = 0; i < differences.size(); ++i) differences[i] = a[i] - b[i];
  return differences;
}

}  // namespace parley

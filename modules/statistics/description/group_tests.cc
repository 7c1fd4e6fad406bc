#include "modules/statistics/description/group_tests.h"

#include <algorithm>
#include <cmath>

#include "absl/algorithm/container.h"
#include "absl/functional/function_ref.h"
#include "modules/statistics/math/distributions.h"

namespace parley {
namespace {

double MeanOverPairs(size_t groups,
                     absl::FunctionRef<double(size_t, size_t)> difference) {
  double sum = 0, pairs = 0;
  for (size_t i = 0; i < groups; ++i) {
    for (size_t j = 0; j < i; ++j, ++pairs) sum += difference(i, j);
  }
  return sum / pairs;
}

double RowsOfGroup(const std::vector<int64_t>& counts) {
  return static_cast<double>(absl::c_accumulate(counts, int64_t{0}));
}

// The Mahalanobis distance of the shares p and q, under the mean of their
// multinomial covariances (Yang and Dalton 2012). With d = p - q and
// m = (p + q) / 2, that mean is diag(m) - mm' - dd'/4. The Sherman-Morrison
// formula then gives the square as x / (1 - x/4), where x = Σ d²/m.
double DistanceOfShares(const std::vector<int64_t>& a,
                        const std::vector<int64_t>& b) {
  const double rows_of_a = RowsOfGroup(a), rows_of_b = RowsOfGroup(b);
  double x = 0;
  bool overlap = false;
  for (size_t i = 0; i < a.size(); ++i) {
    const double p = static_cast<double>(a[i]) / rows_of_a;
    const double q = static_cast<double>(b[i]) / rows_of_b;
    if (p + q > 0) x += 2 * (p - q) * (p - q) / (p + q);
    overlap = overlap || p * q > 0;
  }
  return overlap ? std::sqrt(x / (1 - x / 4)) : INFINITY;
}

}  // namespace

std::optional<GroupTest> CompareMeans(std::vector<Moments> groups) {
  std::erase_if(groups, [](const Moments& group) { return group.rows == 0; });
  double rows = 0, mean = 0, within = 0, between = 0;
  for (const Moments& group : groups) {  // Merged as by Chan et al. 1979.
    const auto n = static_cast<double>(group.rows);
    const double shift = group.mean - mean;
    between += shift * shift * (n * rows / (n + rows));
    rows += n;
    mean += shift * (n / rows);
    if (n > 1) within += (n - 1) * group.sd * group.sd;
  }
  const auto k = static_cast<double>(groups.size());
  const double f = between / (k - 1) / (within / (rows - k));
  if (k < 2 || !std::isfinite(f)) return std::nullopt;
  return GroupTest{"anova", f, FisherTail(f, k - 1, rows - k),
                   MeanOverPairs(groups.size(), [&](size_t i, size_t j) {
                     const Moments &a = groups[i], &b = groups[j];
                     return std::abs(a.mean - b.mean) /
                            std::sqrt((a.sd * a.sd + b.sd * b.sd) / 2);
                   })};
}

std::optional<GroupTest> CompareShares(
    std::vector<std::vector<int64_t>> groups) {
  std::erase_if(groups, [](const auto& one) { return RowsOfGroup(one) == 0; });
  if (groups.size() < 2) return std::nullopt;
  std::vector<int64_t> totals(groups[0].size());
  for (const std::vector<int64_t>& group : groups) {
    for (size_t i = 0; i < totals.size(); ++i) totals[i] += group[i];
  }
  const int64_t levels = std::ssize(totals) - absl::c_count(totals, 0);
  const auto degrees =
      static_cast<double>((levels - 1) * (std::ssize(groups) - 1));
  if (degrees == 0) return std::nullopt;
  const double correction = degrees == 1 ? 0.5 : 0;
  double chi_squared = 0;
  for (const std::vector<int64_t>& group : groups) {
    const double share = RowsOfGroup(group) / RowsOfGroup(totals);
    for (size_t i = 0; i < totals.size(); ++i) {
      if (totals[i] == 0) continue;
      const double expected = share * static_cast<double>(totals[i]);
      const double excess = std::max(
          0.0, std::abs(static_cast<double>(group[i]) - expected) - correction);
      chi_squared += excess * excess / expected;
    }
  }
  return GroupTest{"chi_squared", chi_squared,
                   ChiSquaredTail(chi_squared, degrees),
                   MeanOverPairs(groups.size(), [&](size_t i, size_t j) {
                     return DistanceOfShares(groups[i], groups[j]);
                   })};
}

}  // namespace parley

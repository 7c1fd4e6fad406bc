// Compares the groups of Table 1 as R's tableone does by default.
#ifndef PARLEY_MODULES_STATISTICS_DESCRIPTION_GROUP_TESTS_H_
#define PARLEY_MODULES_STATISTICS_DESCRIPTION_GROUP_TESTS_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "modules/statistics/description/description_counts.h"

namespace parley {

struct GroupTest {
  const char* method;
  double statistic;
  double p_value;
  // The standardized mean difference, averaged over all pairs of groups. It is
  // not finite if two groups do not overlap, or lack a standard deviation.
  double smd;
};

// Both ignore empty groups, and return nothing if fewer than two groups remain
// or the values do not vary.

// The one-way analysis of variance with equal variances.
std::optional<GroupTest> CompareMeans(std::vector<Moments> groups);

// Pearson's chi-squared test, with Yates's correction for a 2 × 2 table. Each
// group has a count for each category.
std::optional<GroupTest> CompareShares(
    std::vector<std::vector<int64_t>> groups);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_DESCRIPTION_GROUP_TESTS_H_

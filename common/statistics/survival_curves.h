// Kaplan-Meier curves on a grid of times, and the log-rank test stratified by
// site: what a site counts, and what follows from the sites' sum.
#ifndef PARLEY_COMMON_STATISTICS_SURVIVAL_CURVES_H_
#define PARLEY_COMMON_STATISTICS_SURVIVAL_CURVES_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "common/statistics/description_counts.h"

namespace parley {

struct FollowUp {
  double time;
  bool event;
};

// Adds a site's rows, one list for each group of the question, to `out`. A
// group of fewer than min_rows rows is left out. An interval is released if at
// least min_rows of the group's rows are at risk at its start; after that, the
// remaining rows count as censored. The log-rank test takes the exact times.
void CountSurvival(const DescriptionOptions& options,
                   const v1::DescribeQuestion& question,
                   std::vector<std::vector<FollowUp>> groups,
                   DescriptionCounts& out);

// The interval that ends at a time of the grid, which it includes.
struct SurvivalStep {
  int64_t at_risk = 0;  // At its start.
  int64_t events = 0;
  int64_t censored = 0;
  int64_t cut_short = 0;  // Rows that min_rows has censored before its start.
  // The estimate and its 95 % interval. They are NaN if nobody is at risk.
  double survival = 1, low = 1, high = 1;
};

// Returns a group's curve, as if each time were rounded up to the grid.
std::vector<SurvivalStep> KaplanMeier(const DescriptionCounts& counts,
                                      int group, int intervals);

struct LogRankTest {
  double chi_squared = 0;
  int degrees = 0;
  double p_value = 1;
  std::vector<double> observed, expected;  // Events, for each group.
};

// Returns nothing if no site had two groups at risk at an event.
std::optional<LogRankTest> TestLogRank(const v1::DescribeQuestion& question,
                                       const DescriptionCounts& counts);

}  // namespace parley

#endif  // PARLEY_COMMON_STATISTICS_SURVIVAL_CURVES_H_

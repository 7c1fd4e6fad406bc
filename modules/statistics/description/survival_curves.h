// Kaplan-Meier curves on a grid of times, and the log-rank test stratified by
// site: what a site counts, and what follows from the sites' sum.
#ifndef PARLEY_MODULES_STATISTICS_DESCRIPTION_SURVIVAL_CURVES_H_
#define PARLEY_MODULES_STATISTICS_DESCRIPTION_SURVIVAL_CURVES_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "modules/statistics/description/description_counts.h"

namespace parley {

struct FollowUp {
  double time;
  bool event;
  double weight = 1;
};

inline constexpr int kMaxDecade = 15;
// A weighted cell has so many units for each of question.weight_totals.
inline constexpr double kUnitsOfWeightTotal = 0x1p38;
// An estimate is withheld if it may differ from that of the exact times by
// more.
inline constexpr double kSurvivalTolerance = 0.005;

// Returns the least exponent, within ±kMaxDecade, with `time` <= 10^exponent.
int DecadeOf(double time);

// Returns the number of cells in an answer to CURVES.
int NumberOfTimeCells(const DescriptionOptions& options,
                      const v1::DescribeQuestion& question);

// Answers CURVES, given the rows of each group of the question. The grid has 0
// and the numbers of three significant digits in six decades. It is also split
// at options.times. A group's follow-up is cut short once fewer rows are at
// risk than the site's own min_rows. With question.power, the cells have
// weights.
void CountFollowUp(const DescriptionOptions& options,
                   const v1::DescribeQuestion& question,
                   std::vector<std::vector<FollowUp>> groups,
                   DescriptionCounts& out);

// Adds a site's terms of the log-rank test, from the exact times, to the sums
// at PlaceOfLogRank.
void SumLogRank(const std::vector<std::vector<FollowUp>>& groups,
                ExactSum* sums);

struct SurvivalPoint {
  double time;
  // If it is false, the time is only one of options.times, and no other point
  // depends on it.
  bool on_grid;
  int64_t at_risk;  // Rows with this time or a later one.
  // These three are totals since time 0. The first two include this time.
  int64_t events, censored, cut_short;
  // The estimate and its 95 % interval. They are NaN if fewer than min_rows are
  // at risk, or if kSurvivalTolerance is not guaranteed.
  double survival, low, high;
  // The bounds of the estimate from the exact times of all rows. They are NaN
  // if fewer than min_rows are at risk.
  double least, most;
};

// Returns a group's curve, from the sums of the answers to TABLE and CURVES.
// With weights, `counts` has the cells of the three powers one after the other.
// The estimates are then weighted, and need min_rows effective rows at risk,
// while the counts remain those of rows. Each row has the mean weight of a
// block of min_rows effective rows.
std::vector<SurvivalPoint> KaplanMeier(const DescriptionOptions& options,
                                       const v1::DescribeQuestion& question,
                                       const DescriptionCounts& counts,
                                       int group);

// Returns the first time of the grid at which `value` is at most one half, or
// NaN if the curve is withheld before that, or if its bounds allow a time that
// differs by more than 1 %.
double MedianTime(const std::vector<SurvivalPoint>& curve,
                  double SurvivalPoint::*value);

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

#endif  // PARLEY_MODULES_STATISTICS_DESCRIPTION_SURVIVAL_CURVES_H_

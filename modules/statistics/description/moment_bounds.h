// Bounds on the mean and the standard deviation of a column of Table 1, if the
// released sums lack some of its rows.
#ifndef PARLEY_MODULES_STATISTICS_DESCRIPTION_MOMENT_BOUNDS_H_
#define PARLEY_MODULES_STATISTICS_DESCRIPTION_MOMENT_BOUNDS_H_

#include <cstdint>

#include "modules/statistics/description/description_counts.h"

namespace parley {

// The statistic of all rows lies from `low` to `high`. An unknown bound is
// infinite or NaN.
struct BoundedStatistic {
  double estimate;
  double low;
  double high;
};

struct BoundedMoments {
  BoundedStatistic mean;
  BoundedStatistic sd;
};

// The estimates are those of MomentsOf, and equal their bounds if the sums lack
// no row. Up to `unknown` rows whose class is withheld may belong to the
// stratum.
BoundedMoments BoundMoments(const v1::DescribeQuestion& question,
                            const DescriptionCounts& counts, int column,
                            int stratum, int64_t unknown);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_DESCRIPTION_MOMENT_BOUNDS_H_

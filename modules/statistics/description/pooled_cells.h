// Withholds the small cells of a secure sum, which the sites could not judge.
#ifndef PARLEY_MODULES_STATISTICS_DESCRIPTION_POOLED_CELLS_H_
#define PARLEY_MODULES_STATISTICS_DESCRIPTION_POOLED_CELLS_H_

#include <cstdint>

#include "modules/statistics/description/description_counts.h"

namespace parley {

// Removes from the sum of the answers to TABLE what a site with all the rows
// would have withheld. A class that is withheld has no kRows afterwards. `by`
// is the index of the column that has the classes.
void SuppressPooledCells(const v1::DescribeQuestion& question, int by,
                         int64_t min_rows, DescriptionCounts& sum);

// Returns whether Table 1 accounts for all values of a column in the stratum.
bool ShowsAllValues(const v1::DescribeQuestion& question,
                    const DescriptionCounts& sum, int column, int stratum);

// Marks the pairs in sum.products as withheld whose correlation would give what
// a Table 1 by one of the two columns withholds.
void SuppressPairs(const v1::DescribeQuestion& question, int by,
                   int64_t min_rows, DescriptionCounts& sum);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_DESCRIPTION_POOLED_CELLS_H_

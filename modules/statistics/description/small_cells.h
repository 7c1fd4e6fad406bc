// Decides which rows of a table of counts a site may release.
#ifndef PARLEY_MODULES_STATISTICS_DESCRIPTION_SMALL_CELLS_H_
#define PARLEY_MODULES_STATISTICS_DESCRIPTION_SMALL_CELLS_H_

#include <cstdint>
#include <vector>

namespace parley {

// Returns which of the `allowed` rows can be released beside the totals of the
// table's columns. No released count is small, which means from 1 to
// `min_rows` - 1. Nor is the sum of the withheld counts of any column, unless
// every row is withheld, so subtraction does not yield a small count.
std::vector<bool> ReleasedRows(const std::vector<std::vector<int64_t>>& table,
                               std::vector<bool> allowed, int64_t min_rows);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_DESCRIPTION_SMALL_CELLS_H_

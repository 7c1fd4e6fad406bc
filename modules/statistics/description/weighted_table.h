// Turns the weighted sums into the member "weighted" of description.json.
#ifndef PARLEY_MODULES_STATISTICS_DESCRIPTION_WEIGHTED_TABLE_H_
#define PARLEY_MODULES_STATISTICS_DESCRIPTION_WEIGHTED_TABLE_H_

#include <cstdint>
#include <vector>

#include "common/base/json.h"
#include "modules/statistics/description/description_result.h"

namespace parley {

// `sum` has the answers to TABLE and WEIGHTED. `columns` ends with the target.
Json WeightedTableResult(const DescriptionOptions& options,
                         const v1::DescribeQuestion& question,
                         const std::vector<DescribedColumn>& columns,
                         const DescriptionCounts& sum, int64_t sites);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_DESCRIPTION_WEIGHTED_TABLE_H_

// Pearson correlations of pairwise complete rows: what a site sums, and what
// follows from the sites' sum (WEIGHTS.md).
#ifndef PARLEY_MODULES_STATISTICS_DESCRIPTION_CORRELATIONS_H_
#define PARLEY_MODULES_STATISTICS_DESCRIPTION_CORRELATIONS_H_

#include <vector>

#include "common/base/json.h"
#include "modules/statistics/description/description_result.h"
#include "modules/statistics/description/product_sums.h"

namespace parley {

inline constexpr int kMaxCorrelatedColumns = 50;

size_t NumberOfPairSums(const v1::DescribeQuestion& question);

// Adds a site's pairs to its answer to PAIRS.
void SumColumnPairs(const ProductSite& site, std::vector<ExactSum>& sums);

// Returns the member "correlations" of description.json. `sum` has the answers
// to TABLE and PAIRS. `columns` ends with the target.
Json CorrelationsResult(const DescriptionOptions& options,
                        const v1::DescribeQuestion& question,
                        const std::vector<DescribedColumn>& columns,
                        const DescriptionCounts& sum);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_DESCRIPTION_CORRELATIONS_H_

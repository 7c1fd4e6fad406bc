// Turns the sites' counts into the member "survival" of description.json.
#ifndef PARLEY_COMMON_STATISTICS_SURVIVAL_RESULT_H_
#define PARLEY_COMMON_STATISTICS_SURVIVAL_RESULT_H_

#include "common/base/json.h"
#include "common/statistics/description_counts.h"
#include "common/statistics/description_result.h"

namespace parley {

// `sum` has the answers to TABLE and CURVES. `by` is the column of the groups.
Json SurvivalResult(const DescriptionOptions& options,
                    const v1::DescribeQuestion& question,
                    const DescribedColumn& by, const DescriptionCounts& sum);

}  // namespace parley

#endif  // PARLEY_COMMON_STATISTICS_SURVIVAL_RESULT_H_

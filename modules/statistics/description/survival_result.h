// Turns the sites' counts into the member "survival" of description.json.
#ifndef PARLEY_MODULES_STATISTICS_DESCRIPTION_SURVIVAL_RESULT_H_
#define PARLEY_MODULES_STATISTICS_DESCRIPTION_SURVIVAL_RESULT_H_

#include "common/base/json.h"
#include "modules/statistics/description/description_counts.h"
#include "modules/statistics/description/description_result.h"

namespace parley {

// `sum` has the answers to TABLE and CURVES. `by` is the column of the groups.
Json SurvivalResult(const DescriptionOptions& options,
                    const v1::DescribeQuestion& question,
                    const DescribedColumn& by, const DescriptionCounts& sum);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_DESCRIPTION_SURVIVAL_RESULT_H_

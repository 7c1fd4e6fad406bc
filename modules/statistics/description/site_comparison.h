// Finds signs in the counts of Table 1 that sites record a column differently.
#ifndef PARLEY_MODULES_STATISTICS_DESCRIPTION_SITE_COMPARISON_H_
#define PARLEY_MODULES_STATISTICS_DESCRIPTION_SITE_COMPARISON_H_

#include <cstdint>
#include <map>
#include <string>

#include "common/base/warning.h"
#include "modules/statistics/description/description_counts.h"

namespace parley {

// Applies the survey's checks to each site's answer to TABLE.
Warnings CompareDescribedSites(
    const v1::DescribeQuestion& question,
    const std::map<std::string, DescriptionCounts>& by_site, int column,
    const std::string& name);

// The same with a secure sum of so many `sites`. `kinds` is the sum of their
// answers to KINDS and LEVELS, and `table` that of TABLE.
Warnings CompareSummedSites(const v1::DescribeQuestion& question,
                            const DescriptionCounts& kinds,
                            const DescriptionCounts& table, int64_t sites,
                            int column, const std::string& name);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_DESCRIPTION_SITE_COMPARISON_H_

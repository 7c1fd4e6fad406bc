// A site's answers to the questions of a description.
#ifndef PARLEY_MODULES_STATISTICS_DESCRIPTION_SITE_DESCRIPTION_H_
#define PARLEY_MODULES_STATISTICS_DESCRIPTION_SITE_DESCRIPTION_H_

#include "absl/status/statusor.h"
#include "modules/statistics/description/description_counts.h"
#include "modules/statistics/description/site_table.h"

namespace parley {

class Declarations;

// Answers NAMES. Returns InvalidArgument if the table has too many columns, or
// does not suit the groups or the survival curves.
absl::StatusOr<v1::DescribeAnswer> NameSiteColumns(
    const DescriptionOptions& options, const SiteTable& table);

// Answers any other question, without the cells (small_cells.h) that are small
// by the site's own min_rows or, without a secure sum, by the run's. Numeric
// columns are summed only for strata that do not overlap, so there is no
// difference to take. Counts of missing values are not withheld. Fails like
// NameSiteColumns, or with InvalidArgument if the question is malformed. If
// `site` is null, the site has no gate.
absl::StatusOr<DescriptionCounts> DescribeSite(
    const DescriptionOptions& options, const v1::DescribeQuestion& question,
    const SiteTable& table, Declarations* site = nullptr);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_DESCRIPTION_SITE_DESCRIPTION_H_

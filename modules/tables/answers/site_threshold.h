// The limits that a site applies to summaries of its columns.
#ifndef PARLEY_MODULES_TABLES_ANSWERS_SITE_THRESHOLD_H_
#define PARLEY_MODULES_TABLES_ANSWERS_SITE_THRESHOLD_H_

#include <cstddef>
#include <cstdint>

namespace parley {

// A column with more categories at a site may hold identifiers or free text, so
// RowsToName does not apply to it.
inline constexpr size_t kMostHarmlessLevels = 20;

// What a site withholds, whatever the run says.
struct SiteThreshold {
  int64_t min_rows = 0;
  // In a pooled description, the site leaves `min_rows` to the coordinator.
  bool pools = false;
  // It sends the means of its outer bins, which two descriptions can subtract.
  bool bin_means = true;
  // As `pools`, for a survey that PoolsCategories.
  bool pools_categories = false;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_ANSWERS_SITE_THRESHOLD_H_

// What weighted tables and correlations share: both sum products of columns.
#ifndef PARLEY_MODULES_STATISTICS_DESCRIPTION_PRODUCT_SUMS_H_
#define PARLEY_MODULES_STATISTICS_DESCRIPTION_PRODUCT_SUMS_H_

#include <algorithm>
#include <cstdint>
#include <functional>
#include <vector>

#include "modules/statistics/description/description_counts.h"
#include "modules/statistics/description/site_table.h"
#include "modules/tables/answers/declarations.h"

namespace parley {

// Returns Σxy − Σx Σy / total, without cancellation.
double CenteredProduct(const ExactSum& total, const ExactSum& x,
                       const ExactSum& y, const ExactSum& xy);

// Returns whether a count, which may have a rounding error, is from 1 to
// `min_rows` − 1.
inline bool IsSmallCount(double rows, int64_t min_rows) {
  return rows > 0.5 && rows < static_cast<double>(min_rows) - 0.5;
}

// Some of a site's rows, with the columns whose sums over them it releases.
// Thread-compatible.
class LeverageGuard {
 public:
  using Column = std::function<double(int64_t row)>;

  // Starts with the constant column. It admits everything if there are fewer
  // than `min_rows` rows, which the rules on counts cover.
  LeverageGuard(double most, absl::Span<const int64_t> persons,
                const std::vector<int64_t>& rows, int64_t min_rows);

  // Adds the columns and returns true, unless a person's leverage would then
  // exceed the limit. NaN stands for the column's mean.
  bool Admit(const std::vector<Column>& columns);

 private:
  const double most_;
  std::vector<int64_t> rows_, persons_;
  ColumnSpace space_{0};
};

// What a site answers WEIGHTED and PAIRS from.
struct ProductSite {
  LeverageGuard Guard(const std::vector<int64_t>& rows) const {
    // The limit of 0.9 is for a site whose gate sets none.
    const Declarations::Options& site = declarations.options();
    return {site.complete  ? site.max_leverage
            : min_rows > 1 ? 0.9
                           : 1,
            site.persons, rows, std::max(min_rows, options.min_rows)};
  }
  // Declares a cell, which must not be close to another unless it is pooled.
  Permit Offer(GroupSums& sums, const RowList& rows) const {
    return min_rows > 1 ? sums.Offer(rows) : declarations.PooledCells();
  }

  const DescriptionOptions& options;
  const v1::DescribeQuestion& question;
  const DescriptionCounts& table;  // Its answer to TABLE.
  // One for each of the question's variables, or null if the site lacks it.
  std::vector<const SiteColumn*> columns;
  int64_t min_rows;  // For what leaves the site.
  Declarations& declarations;
  std::vector<std::string> names;  // Of the question's columns and the target.
};

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_DESCRIPTION_PRODUCT_SUMS_H_

// What a run file leaves open, so that the survey must find it.
#ifndef PARLEY_COMMON_CONFIG_SURVEY_NEEDS_H_
#define PARLEY_COMMON_CONFIG_SURVEY_NEEDS_H_

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns whether clients use their own data and `config`, which must be filled
// and validated, omits a model size, the fitted preparation or the row count.
bool NeedsSurvey(const v1::RunConfig& config);

// Returns whether the survey has to find privacy.dp.rows.
bool NeedsRowCount(const v1::RunConfig& config);

// Returns the CSV columns that the run reads. An empty list means all of them.
std::vector<std::string> ColumnsToRead(const v1::Data& data);

// Returns the feature columns that the run names. An empty list means all.
std::vector<std::string> ListedColumns(const v1::Data& data);

// Returns whether the run file gives both bounds of a numeric column.
bool DeclaresRange(const v1::PrepareNumber& number);

// Returns whether the preparation is yet to be fitted, from sums alone.
bool FitsToSums(const v1::RunConfig& config);

// Returns whether FitsToSums holds and a column may lack a declared range or
// list of categories.
bool NeedsColumnStatistics(const v1::RunConfig& config);

// Returns the default of privacy.dp.survey_share, which is 0 if the run's
// survey has nothing to measure.
double DefaultSurveyShare(const v1::RunConfig& config);

// Returns whether the run is a regression whose survey will measure columns
// with privacy.dp, and so can measure the target as well.
bool CanMeasureTarget(const v1::RunConfig& config);

// The sums over fewer persons of a class would show their values.
inline constexpr int kFewestOfClass = 3;

// Returns whether a classifier for `choice` is split so that the held-out rows
// have either none or kFewestOfClass persons of each class at a site.
bool HidesRareClasses(const v1::RunConfig& config);

// Returns whether the run trains a model for `choice` in such a way that the
// totals of all sites decide on its categories and classes. The analyst can
// choose only its columns, and all statistics and gradients enter a secure sum.
bool PoolsModel(const v1::RunConfig& config);

// Returns whether the run PoolsModel, or else Workload::pools_categories.
bool PoolsCategories(const v1::RunConfig& config);

// Returns whether clients use their own data in a run that knows its model size
// but not its column names. The coordinator then surveys only the names.
// StateFacts must have been applied to `config`.
bool ComparesColumns(const v1::RunConfig& config);

// Returns the rows that a category needs at a site to be named in a pooled
// description. A category with min_rows rows in all has that many at some site.
inline int64_t RowsToName(int64_t min_rows, int64_t sites) {
  const int64_t share = (min_rows - 1) / std::max<int64_t>(sites, 1) + 1;
  return std::min(min_rows, std::max<int64_t>(share, 2));
}

// If the run PoolsCategories, returns the rows from which a site names one.
int64_t RowsToNameCategory(const v1::RunConfig& config);

inline absl::Status InvalidSurveyQuestion() {
  return absl::InvalidArgumentError(
      "protocol error (a bug or a Parley version mismatch): the survey's "
      "question is malformed, or does not match the run's settings");
}

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_SURVEY_NEEDS_H_

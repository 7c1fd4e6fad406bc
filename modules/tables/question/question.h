// Applies a run's question (its outcome, row filter, derived columns and
// formula) to the reading of a CSV file.
#ifndef PARLEY_MODULES_TABLES_QUESTION_QUESTION_H_
#define PARLEY_MODULES_TABLES_QUESTION_QUESTION_H_

#include "absl/status/status.h"
#include "modules/tables/csv/csv.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Replaces the question of `csv` with the run's. ReadOutcomes calls it. Returns
// InvalidArgument for an expression that the run's validation refuses.
absl::Status ApplyQuestion(const v1::RunConfig& config, CsvOptions& csv);

// Returns whether the run has an outcome, as one with a formula does, a filter
// or a derived column.
inline bool HasQuestion(const v1::Data& data) {
  return !(data.outcome().empty() && data.where().empty() &&
           data.derive().empty());
}

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_QUESTION_QUESTION_H_

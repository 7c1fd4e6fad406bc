// Applies a run's question (its outcome, row filter, derived columns and
// formula) to the reading of a CSV file.
#ifndef PARLEY_MODULES_TABLES_QUESTION_QUESTION_H_
#define PARLEY_MODULES_TABLES_QUESTION_QUESTION_H_

#include "absl/status/status.h"
#include "common/config/run_queries.h"
#include "modules/tables/csv/csv.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Replaces the question of `csv` with the run's. ReadOutcomes calls it. Returns
// InvalidArgument for an expression that the run's validation refuses.
absl::Status ApplyQuestion(const v1::RunConfig& config, CsvOptions& csv);

// If the outcome is relevel() of a factor without listed levels, makes its
// reference the first class. Call it once the classes are known, and before
// OrderClasses. Returns InvalidArgument if no class is that reference.
absl::Status PutOutcomeReferenceFirst(v1::RunConfig& config);

// An exported model takes its inputs by position, but a site's columns are
// sorted by name unless the run lists them. Returns InvalidArgument if that
// would reorder the CSV file that `own_data` names (own_data_form.h).
absl::Status CheckOwnColumnOrder(const v1::RunConfig& config,
                                 const std::string& own_data);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_QUESTION_QUESTION_H_

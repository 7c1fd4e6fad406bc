// Makes the run that validates a saved or a published model.
#ifndef PARLEY_MODULES_STATISTICS_CLI_VALIDATION_RUN_H_
#define PARLEY_MODULES_STATISTICS_CLI_VALIDATION_RUN_H_

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "modules/statistics/cli/saved_model.h"

namespace parley {

// What a validation without a horizon means for a Cox model with strata().
inline constexpr char kStrataIgnored[] =
    "the concordance and the calibration slope ignore the strata, so they "
    "differ from those of coxph; use --horizon to validate risks that follow "
    "the strata";

// Returns the name of a column with that value, which it derives unless the
// value is a name.
std::string ColumnWithValue(const Syntax& value, v1::RunConfig& config);

// Both complete `config`, which selects the sites and the rows, and may have
// describe.validation with a horizon and thresholds.

// The model supplies the outcome and the filter, unless `config` has them.
// `label` is as in PredictionKind. With `same_rows`, as in a cross-validation,
// only `config` filters, and labels that the fit has left out are not refused.
absl::Status ValidateSavedModel(const SavedModel& model,
                                const std::string& label, v1::RunConfig& config,
                                bool same_rows = false);

// `formula` has the form OUTCOME ~ EXPRESSION.
absl::Status ValidateExpression(const std::string& formula,
                                v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_CLI_VALIDATION_RUN_H_

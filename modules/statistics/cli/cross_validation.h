// Cross-validates a run at the sites, and chooses among a grid of its settings.
#ifndef PARLEY_MODULES_STATISTICS_CLI_CROSS_VALIDATION_H_
#define PARLEY_MODULES_STATISTICS_CLI_CROSS_VALIDATION_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/json.h"
#include "modules/statistics/cli/analysis_sites.h"

namespace parley {

struct CrossValidationOptions {
  std::string folds;              // A number, or "site".
  std::vector<std::string> grid;  // Each is FIELD=VALUE,VALUE...
  std::string cluster;  // A column whose rows stay in one fold, or empty.
};

// Trains `config` without each fold and validates it on that fold, for each
// point of the grid. Returns the run of the best settings on all folds, and
// sets `result` (modules/statistics/validation/README.md). Settings that have
// no solution or diverge are listed with the reason, unless all do. Any other
// failure is returned as by AskSites, and a change of the data as
// FailedPrecondition.
absl::StatusOr<RunPlace> CrossValidate(const CrossValidationOptions& options,
                                       const AnalysisSites& sites,
                                       const v1::RunConfig& config,
                                       Json& result);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_CLI_CROSS_VALIDATION_H_

// Finds a run's description or validation, and prints it.
#ifndef PARLEY_MODULES_STATISTICS_CLI_DESCRIPTION_OUTPUT_H_
#define PARLEY_MODULES_STATISTICS_CLI_DESCRIPTION_OUTPUT_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/json.h"
#include "common/base/warning.h"
#include "modules/statistics/cli/run_place.h"
#include "tools/shared/event_printer.h"

namespace parley {

// Returns the run's description.json. Fails as FetchReportPage does.
absl::StatusOr<Json> FetchDescription(const RunPlace& place);

// Prints the description or the error, and returns the exit code.
int PrintDescription(const absl::StatusOr<Json>& description, bool json,
                     bool csv, bool curves = false);

// Returns the warnings in the JSON of a description, a validation or a fit:
// those of its provenance, and those of each of its parts.
Warnings WarningsOfResult(const Json& result);

// With --events, sends those as events. Users of Python and R may never print
// the result.
void SendCautions(const Json& result, const EventPrinter& events);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_CLI_DESCRIPTION_OUTPUT_H_

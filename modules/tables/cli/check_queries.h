// Finds the mistakes in a plan's SQL before any site is asked to approve it.
#ifndef PARLEY_MODULES_TABLES_CLI_CHECK_QUERIES_H_
#define PARLEY_MODULES_TABLES_CLI_CHECK_QUERIES_H_

#include "absl/status/status.h"
#include "parley/v1/admin.pb.h"
#include "parley/v1/run.pb.h"
#include "tools/shared/event_printer.h"

namespace parley {

// Checks the plan's DuckDB queries against what the run's sites offer. Only a
// mistake in the run's own query is an error, and the others cause warnings.
absl::Status CheckPlannedQueries(const v1::RunConfig& config,
                                 const v1::ListSitesReply& known,
                                 const EventPrinter& events);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CLI_CHECK_QUERIES_H_

// Keeps a site from taking a person's row for the column names, which it would
// send to the coordinator in its offers, summaries and errors.
#ifndef PARLEY_MODULES_TABLES_CSV_HEADER_GUARD_H_
#define PARLEY_MODULES_TABLES_CSV_HEADER_GUARD_H_

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "common/data/csv/csv_options.h"
#include "modules/tables/csv/csv_sample.h"

namespace parley {

// Turns on CheckHeaderIsEvident for all tables that this process reads.
void RequireEvidentHeaders();

// Fails unless the first of `rows` clearly differs from the others, or the
// site's own options confirm that it is the header. The error has no values.
absl::Status CheckHeaderIsEvident(const CsvOptions& options,
                                  absl::Span<const CsvRow> rows);

// Returns whether `error` is that of CheckHeaderIsEvident.
bool IsDoubtfulHeader(const absl::Status& error);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CSV_HEADER_GUARD_H_

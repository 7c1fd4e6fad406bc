// Computes a table from others with one SELECT, in DuckDB (query_table.py).
#ifndef PARLEY_MODULES_TABLES_SOURCES_DUCKDB_QUERY_H_
#define PARLEY_MODULES_TABLES_SOURCES_DUCKDB_QUERY_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "modules/tables/sources/sql_query.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// Writes the result as typed CSV, and returns its number of rows. After an
// error, the output is incomplete. Returns InvalidArgument if the SQL does not
// suit the tables, and OutOfRange at a limit. Neither quotes data, but other
// errors may.
absl::StatusOr<int64_t> RunDuckDbQuery(const std::string& sql,
                                       const std::vector<SqlTable>& tables,
                                       const SqlLimits& limits,
                                       ByteSink output);

// Returns the errors of RunDuckDbQuery that a site's offers already show.
absl::Status CheckDuckDbQuery(const std::string& sql,
                              const std::vector<v1::OfferedDataset>& tables);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SOURCES_DUCKDB_QUERY_H_

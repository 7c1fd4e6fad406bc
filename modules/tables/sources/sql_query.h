// Computes a table from others with one SELECT, in embedded SQLite.
#ifndef PARLEY_MODULES_TABLES_SOURCES_SQL_QUERY_H_
#define PARLEY_MODULES_TABLES_SOURCES_SQL_QUERY_H_

#include <atomic>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/base/child_process.h"
#include "modules/tables/csv/csv.h"

namespace parley {

struct SqlTable {
  std::string name;
  CsvOptions source;  // The query sees the columns and values that a run would.
};

struct SqlLimits {
  absl::Duration time = absl::Minutes(30);
  int64_t megabytes = 2000;  // Of memory, and also of the result.
  int64_t rows = 10'000'000;
  const std::atomic<bool>* cancelled = nullptr;
};

// Writes the result as typed CSV, and returns its number of rows. After an
// error, the output is incomplete. Returns InvalidArgument if the SQL does not
// suit the tables, and OutOfRange at a limit. Neither quotes data, but other
// errors may.
absl::StatusOr<int64_t> RunSqlQuery(const std::string& sql,
                                    const std::vector<SqlTable>& tables,
                                    const SqlLimits& limits, ByteSink output);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SOURCES_SQL_QUERY_H_

// The tables and limits of a query.
#ifndef PARLEY_MODULES_TABLES_SOURCES_SQL_QUERY_H_
#define PARLEY_MODULES_TABLES_SOURCES_SQL_QUERY_H_

#include <atomic>
#include <cstdint>
#include <mutex>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/base/child_process.h"
#include "modules/tables/csv/csv.h"
#include "modules/tables/csv/header_guard.h"

namespace parley {

inline constexpr char kHiddenTableWarning[] =
    "the site's log has a warning about a hidden table";

struct SqlTable {
  std::string name;
  CsvOptions source;  // The query sees the columns and values that a run would.
  bool hidden = false;  // Warnings must not name it or its columns.
};

struct SqlLimits {
  // Returns an error if the time is up or the work is cancelled.
  absl::Status CheckTime(absl::Time deadline) const;
  // A process runs one query at a time, since each may take much of the memory.
  absl::StatusOr<std::unique_lock<std::mutex>> AwaitTurn() const;

  absl::Duration time = absl::Minutes(30);
  int64_t megabytes = 2000;  // Of memory, and also of the result.
  int64_t rows = 10'000'000;
  const std::atomic<bool>* cancelled = nullptr;
};

// Logs the warnings about a table that has been read to its end, and returns
// the lines that pass those without values on to the result's readers.
std::string WarningLinesOf(const SqlTable& table, const CsvRows& rows);

// A reader's errors may quote data, so this gives them a code that says so.
template <typename T>
absl::StatusOr<T> FromReader(absl::StatusOr<T> read) {
  if (read.ok() || IsDoubtfulHeader(read.status())) return read;
  return absl::UnknownError(read.status().message());
}

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SOURCES_SQL_QUERY_H_

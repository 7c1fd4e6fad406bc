// What the words of an SQL statement show without running it. DuckDB does the
// parsing, so a mistake here can cause an error but never gives access to data.
#ifndef PARLEY_MODULES_TABLES_SOURCES_SQL_TEXT_H_
#define PARLEY_MODULES_TABLES_SOURCES_SQL_TEXT_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace parley {

inline constexpr size_t kMaxSqlBytes = 100'000;

// The reason why the `sql` of a plan or a site file does not run.
inline constexpr char kSqliteIsGone[] =
    "the query is for SQLite, which Parley no longer runs because it could "
    "give wrong results. In the plan or site file, rename sql to duckdb, or "
    "sql_file to duckdb_file, and check the query with `parley data --duckdb`; "
    "a changed plan needs a new approval (see docs/databases.md)";

// Returns the text with LF line ends, or an error if it is empty or too long.
absl::StatusOr<std::string> ReadSqlFile(const std::string& path);

// Returns the field of a PlannedQuery or a SiteDataset for that dialect.
template <typename Message>
std::string& SqlFieldOf(Message& message, bool duckdb) {
  return duckdb ? *message.mutable_duckdb() : *message.mutable_sql();
}

// Names match in any ASCII case, and with or without quotes.
class SqlText {
 public:
  explicit SqlText(absl::string_view sql);

  // Returns whether the name stands in the place of a table.
  bool Reads(absl::string_view table) const;

 private:
  // In lower case, without comments and qualifiers. A string is "'".
  std::vector<std::string> tokens_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SOURCES_SQL_TEXT_H_

// An SQLite database in memory, in which untrusted SQL can only read.
#ifndef PARLEY_MODULES_TABLES_SOURCES_SQL_DATABASE_H_
#define PARLEY_MODULES_TABLES_SOURCES_SQL_DATABASE_H_

#include <sqlite3.h>

#include <memory>
#include <set>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "modules/tables/sources/sql_query.h"

namespace parley {

using SqlStatement = std::unique_ptr<sqlite3_stmt, int (*)(sqlite3_stmt*)>;

// SQLite limits the memory of a whole process, so only one exists at a time.
// The precautions follow sqlite.org/security.html. Thread-compatible.
class SqlDatabase {
 public:
  // Requires SqlLimits::AwaitTurn, and starts the time limit.
  static absl::StatusOr<std::unique_ptr<SqlDatabase>> Open(
      const SqlLimits& limits);
  ~SqlDatabase();

  // These two are for Parley's own statements.
  absl::StatusOr<SqlStatement> Prepare(const std::string& sql);
  absl::Status Execute(const std::string& sql);

  // Returns InvalidArgument unless `sql` is one valid SELECT without effects.
  absl::StatusOr<SqlStatement> PrepareSelect(const std::string& sql);
  // Returns whether such a statement has read the column, other than by USING.
  bool WasRead(const std::string& table, const std::string& column) const {
    return read_.contains({table, column});
  }

  absl::Status CheckTime() const { return limits_.CheckTime(deadline_); }
  // Converts the result of the last call of SQLite.
  absl::Status Check(int code) const;

 private:
  explicit SqlDatabase(const SqlLimits& limits);
  static int Authorize(void* self, int action, const char* first,
                       const char* second, const char*, const char*);

  const SqlLimits limits_;
  const absl::Time deadline_;
  sqlite3* db_ = nullptr;
  bool trusted_ = true;  // The last statement is Parley's own.
  std::set<std::pair<std::string, std::string>> read_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SOURCES_SQL_DATABASE_H_

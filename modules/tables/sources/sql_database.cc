#include "modules/tables/sources/sql_database.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/machine.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "modules/tables/sources/sql_text.h"

namespace parley {
namespace {

// It also bounds the time of a function call, which cannot be interrupted.
constexpr int kMaxSqlRowBytes = 250'000;

// Returns the name of a system interface that opens no file. Its clock stands
// at midnight, because milliseconds could serve as random numbers.
const char* SealedVfs() {
  static sqlite3_vfs vfs = *sqlite3_vfs_find(nullptr);
  vfs.zName = "parley";
  vfs.xOpen = [](sqlite3_vfs*, const char*, sqlite3_file* file, int, int*) {
    file->pMethods = nullptr;
    return SQLITE_CANTOPEN;
  };
  vfs.xCurrentTimeInt64 = [](sqlite3_vfs*, sqlite3_int64* julian_ms) {
    constexpr int64_t kDay = 86'400'000,
                      kUnixEpoch = 2'440'587 * kDay + kDay / 2;
    *julian_ms = kUnixEpoch + absl::ToUnixMillis(absl::Now()) / kDay * kDay;
    return SQLITE_OK;
  };
  sqlite3_vfs_register(&vfs, 0);
  return vfs.zName;
}

}  // namespace

SqlDatabase::SqlDatabase(const SqlLimits& limits)
    : limits_(limits), deadline_(absl::Now() + limits.time) {}

SqlDatabase::~SqlDatabase() {
  sqlite3_close(db_);
  sqlite3_hard_heap_limit64(0);
}

absl::StatusOr<std::unique_ptr<SqlDatabase>> SqlDatabase::Open(
    const SqlLimits& limits) {
  static const char* const vfs = SealedVfs();
  SqlLimits usable = limits;
  usable.megabytes = std::min(limits.megabytes, UsableMemory() / 2'000'000);
  std::unique_ptr<SqlDatabase> self(new SqlDatabase(usable));
  sqlite3_hard_heap_limit64(usable.megabytes * 1'000'000);
  sqlite3*& db = self->db_;
  PARLEY_RETURN_IF_ERROR(self->Check(sqlite3_open_v2(
      ":memory:", &db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX, vfs)));
  sqlite3_drop_modules(db, nullptr);
  sqlite3_limit(db, SQLITE_LIMIT_ATTACHED, 0);
  sqlite3_limit(db, SQLITE_LIMIT_LENGTH, kMaxSqlRowBytes);
  sqlite3_limit(db, SQLITE_LIMIT_LIKE_PATTERN_LENGTH, 1000);
  // Otherwise a misspelled "column" would be a string.
  sqlite3_db_config(db, SQLITE_DBCONFIG_DQS_DML, 0, nullptr);
  sqlite3_set_authorizer(db, Authorize, self.get());
  sqlite3_progress_handler(
      db, 1000,
      [](void* that) {
        return static_cast<SqlDatabase*>(that)->CheckTime().ok() ? 0 : 1;
      },
      self.get());
  PARLEY_RETURN_IF_ERROR(self->Execute(
      "PRAGMA temp_store = MEMORY; PRAGMA journal_mode = OFF; BEGIN"));
  return self;
}

int SqlDatabase::Authorize(void* self, int action, const char* first,
                           const char* second, const char*, const char*) {
  SqlDatabase& db = *static_cast<SqlDatabase*>(self);
  bool allowed =
      db.trusted_ || action == SQLITE_SELECT || action == SQLITE_RECURSIVE;
  if (!allowed && action == SQLITE_READ) {
    db.read_.emplace(first, second);
    allowed = !absl::StartsWithIgnoreCase(first, "sqlite_") &&
              !absl::StartsWithIgnoreCase(first, "pragma_");
  } else if (!allowed && action == SQLITE_FUNCTION) {
    // With random numbers, one approved text would select other rows each time.
    allowed = true;
    for (const char* prefix :
         {"load_extension", "fts", "rtree", "random", "sqlite_"})
      allowed = allowed && !absl::StartsWithIgnoreCase(second, prefix);
  }
  return allowed ? SQLITE_OK : SQLITE_DENY;
}

absl::StatusOr<SqlStatement> SqlDatabase::Prepare(const std::string& sql) {
  trusted_ = true;
  sqlite3_stmt* statement = nullptr;
  PARLEY_RETURN_IF_ERROR(
      Check(sqlite3_prepare_v2(db_, sql.c_str(), -1, &statement, nullptr)));
  return SqlStatement(statement, sqlite3_finalize);
}

absl::Status SqlDatabase::Execute(const std::string& sql) {
  trusted_ = true;
  return Check(sqlite3_exec(db_, sql.c_str(), nullptr, nullptr, nullptr));
}

absl::StatusOr<SqlStatement> SqlDatabase::PrepareSelect(
    const std::string& sql) {
  if (sql.size() > kMaxSqlBytes || absl::StrContains(sql, '\0')) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the SQL must be text of at most ", kMaxSqlBytes, " bytes"));
  }
  trusted_ = false;
  sqlite3_stmt *first = nullptr, *second = nullptr;
  const char* rest = nullptr;
  const int code = sqlite3_prepare_v2(db_, sql.c_str(), -1, &first, &rest);
  SqlStatement select(first, sqlite3_finalize);
  if (code == SQLITE_ERROR) {
    return absl::InvalidArgumentError("invalid SQL: " +
                                      Printable(sqlite3_errmsg(db_)));
  }
  if (code != SQLITE_AUTH) PARLEY_RETURN_IF_ERROR(Check(code));
  const bool is_select =
      first != nullptr && sqlite3_stmt_readonly(first) &&
      !sqlite3_stmt_isexplain(first) && sqlite3_column_count(first) > 0 &&
      sqlite3_bind_parameter_count(first) == 0 &&
      sqlite3_prepare_v2(db_, rest, -1, &second, nullptr) == SQLITE_OK &&
      second == nullptr;
  sqlite3_finalize(second);
  if (is_select) return select;
  return absl::InvalidArgumentError(
      "the SQL must be one SELECT over the data sets, without parameters");
}

absl::Status SqlDatabase::Check(int code) const {
  if (code == SQLITE_OK || code == SQLITE_ROW || code == SQLITE_DONE)
    return absl::OkStatus();
  PARLEY_RETURN_IF_ERROR(CheckTime());
  if (code == SQLITE_NOMEM) {
    return absl::OutOfRangeError(absl::StrCat(
        "the query needs more than ", limits_.megabytes,
        " MB of memory (max_query_megabytes, or half of the machine)"));
  }
  return absl::UnknownError("the query failed: " +
                            Printable(sqlite3_errmsg(db_)));
}

}  // namespace parley

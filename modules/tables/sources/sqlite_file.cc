#include "modules/tables/sources/sqlite_file.h"

#include <sqlite3.h>
#include <unistd.h>

#include <filesystem>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/data/csv/csv_number.h"
#include "modules/tables/csv/table_cell.h"
#include "modules/tables/csv/typed_csv.h"

namespace parley {
namespace {

class SqliteFileReader {
 public:
  ~SqliteFileReader() { sqlite3_close(db_); }

  absl::Status Open(int file) {
    std::error_code error;
    const std::string path =
        std::filesystem::canonical(absl::StrCat("/proc/self/fd/", file), error);
    if (error) return absl::InvalidArgumentError("it must not be a pipe");
    // For a closed database in WAL mode, even a reader would create a log. That
    // fails in a read-only folder, and can lock out the database's owner.
    constexpr int kModeOffset = 19, kWalMode = 2;
    char mode = 0;
    const bool closed = pread(file, &mode, 1, kModeOffset) == 1 &&
                        mode == kWalMode &&
                        !std::filesystem::exists(path + "-wal", error);
    const std::string uri = absl::StrCat(
        "file:",
        absl::StrReplaceAll(path, {{"%", "%25"}, {"?", "%3F"}, {"#", "%23"}}),
        closed ? "?immutable=1" : "");
    if (sqlite3_open_v2(uri.c_str(), &db_,
                        SQLITE_OPEN_READONLY | SQLITE_OPEN_URI |
                            SQLITE_OPEN_NOFOLLOW | SQLITE_OPEN_NOMUTEX,
                        nullptr) != SQLITE_OK) {
      return Error();
    }
    sqlite3_db_config(db_, SQLITE_DBCONFIG_DEFENSIVE, 1, nullptr);
    sqlite3_busy_timeout(db_, 10'000);
    const int begun = sqlite3_exec(
        db_, "PRAGMA trusted_schema = OFF; PRAGMA cell_size_check = ON; BEGIN",
        nullptr, nullptr, nullptr);
    if (begun != SQLITE_OK) return Error();
    // SQLite would fill an incomplete last page with zeros.
    return ForEachRow("PRAGMA page_size", [&] {
      return lseek(file, 0, SEEK_END) % sqlite3_column_int(row_, 0) == 0
                 ? absl::OkStatus()
                 : absl::InvalidArgumentError("it is truncated");
    });
  }

  absl::Status Convert(const std::string& table, ByteSink output) {
    PARLEY_ASSIGN_OR_RETURN(const std::string name, Choose(table));
    const std::string select = absl::StrCat(
        "SELECT * FROM \"", absl::StrReplaceAll(name, {{"\"", "\"\""}}), "\"");
    // SQLite has types for values, and not for columns.
    PARLEY_RETURN_IF_ERROR(ForEachRow(select, [&] { return NoteTypes(); }));
    std::string csv;
    std::vector<ColumnInfo> kept;
    for (const Column& column : columns_) {
      if (column.has_blob) {
        csv += TypedCsvNote("skipping column " + column.name +
                            ", which is binary");
      } else {
        kept.push_back({column.name, column.type()});
      }
    }
    if (kept.empty())
      return absl::InvalidArgumentError("all columns are binary");
    csv += TypedCsvHeader(kept);
    const std::vector<Column> columns = columns_;
    PARLEY_RETURN_IF_ERROR(ForEachRow(select, [&] {
      AppendRow(columns, csv);
      return csv.size() < 1 << 16 ? absl::OkStatus()
                                  : output(std::exchange(csv, ""));
    }));
    return output(csv);
  }

 private:
  struct Column {
    std::string name;
    bool has_number = false, has_date = false, has_text = false,
         has_blob = false;

    ColumnType type() const {
      return has_text     ? ColumnType::kText
             : has_date   ? ColumnType::kDate
             : has_number ? ColumnType::kNumber
                          : ColumnType::kUnknown;
    }
  };

  absl::Status Error() const {
    const absl::string_view message = sqlite3_errmsg(db_);
    return absl::InvalidArgumentError(absl::StrCat(
        QuoteValue(message), absl::StartsWith(message, "unsafe use")
                                 ? "; copy the view into a table, or export it "
                                   "with the command sqlite3 -csv -header"
                                 : ""));
  }

  // Resets columns_, and calls `visit` with row_ at each row of the result.
  absl::Status ForEachRow(const std::string& sql,
                          absl::FunctionRef<absl::Status()> visit) {
    if (sqlite3_prepare_v2(db_, sql.c_str(), -1, &row_, nullptr) != SQLITE_OK)
      return Error();
    const absl::Cleanup finalize = [this] { sqlite3_finalize(row_); };
    columns_.clear();
    for (int i = 0; i < sqlite3_column_count(row_); ++i)
      columns_.push_back({sqlite3_column_name(row_, i)});
    int step = 0;
    while ((step = sqlite3_step(row_)) == SQLITE_ROW) {
      PARLEY_RETURN_IF_ERROR(visit());
    }
    return step == SQLITE_DONE ? absl::OkStatus() : Error();
  }

  absl::string_view Text(int i) const {
    return {reinterpret_cast<const char*>(sqlite3_column_text(row_, i)),
            static_cast<size_t>(sqlite3_column_bytes(row_, i))};
  }

  absl::StatusOr<std::string> Choose(const std::string& table) {
    std::vector<std::string> names;
    PARLEY_RETURN_IF_ERROR(ForEachRow(
        "SELECT name FROM sqlite_master WHERE type IN ('table', 'view') AND "
        "name NOT GLOB 'sqlite_*' ORDER BY name",
        [&] {
          names.emplace_back(Text(0));
          return absl::OkStatus();
        }));
    if (names.empty()) return absl::InvalidArgumentError("it has no tables");
    for (std::string& name : names) {
      if (table.empty() ? names.size() == 1
                        : absl::EqualsIgnoreCase(name, table))
        return name;
      name = QuoteValue(Printable(name));
    }
    return absl::InvalidArgumentError(absl::StrCat(
        table.empty() ? "it has several tables"
                      : "it has no table " + QuoteValue(table),
        "; set the table option, as in table:FILE,table=NAME, to one of ",
        absl::StrJoin(names, ", ")));
  }

  absl::Status NoteTypes() {
    for (int i = 0; i < std::ssize(columns_); ++i) {
      Column& column = columns_[i];
      const int type = sqlite3_column_type(row_, i);
      column.has_blob |= type == SQLITE_BLOB;
      column.has_number |= type == SQLITE_INTEGER || type == SQLITE_FLOAT;
      if (type != SQLITE_TEXT || column.has_text || Text(i).empty()) continue;
      const DateKind date = TableCell::Read(Text(i)).date_kind();
      column.has_date = date == DateKind::kDate || date == DateKind::kUnclear;
      column.has_text = !column.has_date;
    }
    return absl::OkStatus();
  }

  void AppendRow(const std::vector<Column>& columns, std::string& csv) const {
    for (int i = 0; i < std::ssize(columns); ++i) {
      if (columns[i].has_blob) continue;
      const int type = sqlite3_column_type(row_, i);
      if (type == SQLITE_INTEGER) {
        absl::StrAppend(&csv, sqlite3_column_int64(row_, i));
      } else if (type == SQLITE_FLOAT) {
        AppendCsvNumber(sqlite3_column_double(row_, i), csv);
      } else if (type == SQLITE_NULL || Text(i).empty()) {
        csv += "NA";  // SQLite's .import stores an empty field as ''.
      } else {
        AppendCsvText(Text(i), csv);
      }
      csv += ',';
    }
    csv.back() = '\n';
  }

  sqlite3* db_ = nullptr;
  sqlite3_stmt* row_ = nullptr;
  std::vector<Column> columns_;
};

}  // namespace

absl::Status ConvertSqliteFile(int file, const std::string& table,
                               ByteSink output) {
  SqliteFileReader reader;
  PARLEY_RETURN_IF_ERROR(reader.Open(file));
  return reader.Convert(table, output);
}

}  // namespace parley

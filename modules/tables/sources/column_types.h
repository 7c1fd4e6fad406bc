// Chooses the SQL type that holds a column's values without loss.
#ifndef PARLEY_MODULES_TABLES_SOURCES_COLUMN_TYPES_H_
#define PARLEY_MODULES_TABLES_SOURCES_COLUMN_TYPES_H_

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "modules/tables/csv/column_typer.h"
#include "modules/tables/csv/csv_rows.h"

namespace parley {

// Opens a table for its values alone, without an outcome. The layout's features
// are `columns` or, if there are none, all that runs may use; then only the
// header is reliable.
absl::StatusOr<CsvRows> OpenColumns(CsvOptions csv,
                                    std::vector<std::string> columns = {});

// Returns the type option for the column, or "".
std::string DeclaredTypeOf(const CsvOptions& csv, const std::string& column);

// Follows the offered DuckDbType of the column that identifies persons.
inline constexpr char kUnitTypeSuffix[] = " unit";

// Thread-compatible.
class SqlColumn {
 public:
  SqlColumn(const CsvLayout& layout, size_t column);

  void Add(const TableCell& cell);

  // The type is unknown if it is not declared and all values were missing.
  ColumnInfo info() const;
  // Returns a key of TYPES in query_table.py, or an error if the values do not
  // have the `declared` type.
  absl::StatusOr<std::string> DuckDbType(const std::string& declared) const;
  bool has_only_letters() const {
    return letters_ == typer_.values() && letters_ > 0;
  }
  // Returns whether DuckDB can read all numbers and dates as they are written.
  bool plain() const { return plain_; }
  // The offsets from UTC of its times, in minutes.
  const std::set<int>& zones() const { return zones_; }

 private:
  void AddNumber(const TableCell& cell);

  ColumnInfo declared_;
  bool has_decimal_comma_;
  ColumnTyper typer_;
  bool is_text_;  // It has labels, or codes such as V45.
  bool whole_ = true;
  bool plain_ = true;
  bool has_time_ = false, has_fraction_ = false;
  bool is_long_ = false;  // A number has more than four decimals.
  double largest_ = 0;
  std::set<int> zones_;
  int64_t letters_ = 0, t_ = 0, f_ = 0;
  bool has_codes_ = false;  // Numbers such as 0420.
  int64_t truths_ = 0;      // True and false. Yes and no are compared as texts.
  int64_t unclear_dates_ = 0;
};

// Returns one for each of the layout's features.
std::vector<SqlColumn> SqlColumnsOf(const CsvLayout& layout);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SOURCES_COLUMN_TYPES_H_

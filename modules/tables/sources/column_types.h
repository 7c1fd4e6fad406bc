// Decides the type of a column from its declaration or else its values.
#ifndef PARLEY_MODULES_TABLES_SOURCES_COLUMN_TYPES_H_
#define PARLEY_MODULES_TABLES_SOURCES_COLUMN_TYPES_H_

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "modules/tables/csv/csv_rows.h"
#include "modules/tables/csv/typed_csv.h"

namespace parley {

// Opens a table for its values alone, without an outcome. The layout's features
// are `columns` or, if there are none, all that runs may use; then only the
// header is reliable.
absl::StatusOr<CsvRows> OpenColumns(CsvOptions csv,
                                    std::vector<std::string> columns = {});

// Parses an integer that is written in its usual way, so neither 007 nor +7.
std::optional<int64_t> PlainInteger(absl::string_view field);

// Returns the type option for the column, or "".
std::string DeclaredTypeOf(const CsvOptions& csv, const std::string& column);

// Follows the offered DuckDbType of the column that identifies persons.
inline constexpr char kUnitTypeSuffix[] = " unit";

// Thread-compatible.
class ColumnTyper {
 public:
  // Borrows `layout`.
  ColumnTyper(const CsvLayout& layout, size_t column);

  void Add(absl::string_view field);

  // The type is unknown if it is not declared and all values were missing.
  ColumnInfo info() const;

  // Returns a key of TYPES in query_table.py, or an error if the values do not
  // have the `declared` type.
  absl::StatusOr<std::string> DuckDbType(const std::string& declared) const;
  bool has_only_letters() const {
    return !is_text_ && letters_ == values_ && values_ > 0;
  }
  // Returns whether DuckDB can read all numbers and dates as they are written.
  bool plain() const { return plain_; }
  // The offsets from UTC of its times, in minutes.
  const std::set<int>& zones() const { return zones_; }

 private:
  const CsvLayout* layout_;
  size_t column_;
  ColumnInfo declared_;
  bool is_text_ = false;  // No further value can change that.
  bool whole_ = true;
  bool plain_ = true;
  bool has_time_ = false, has_fraction_ = false;
  bool is_long_ = false;  // A number has more than four decimals.
  double largest_ = 0;
  std::set<int> zones_;
  int64_t letters_ = 0, t_ = 0, f_ = 0;
  bool has_codes_ = false;  // Numbers such as 0420.
  int64_t values_ = 0, numbers_ = 0, booleans_ = 0, dates_ = 0,
          unclear_dates_ = 0;
};

// Returns one for each of the layout's features.
std::vector<ColumnTyper> TypersOf(const CsvLayout& layout);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SOURCES_COLUMN_TYPES_H_

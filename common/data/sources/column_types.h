// Decides the type of a column from its declaration or else its values.
#ifndef PARLEY_COMMON_DATA_SOURCES_COLUMN_TYPES_H_
#define PARLEY_COMMON_DATA_SOURCES_COLUMN_TYPES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/data/csv/csv_rows.h"
#include "common/data/csv/typed_csv.h"

namespace parley {

// Opens a table for its values alone, without an outcome. The layout's features
// are `columns` or, if there are none, all that runs may use; then only the
// header is reliable.
absl::StatusOr<CsvRows> OpenColumns(CsvOptions csv,
                                    std::vector<std::string> columns = {});

// Parses an integer that is written in its usual way, so neither 007 nor +7.
std::optional<int64_t> PlainInteger(absl::string_view field);

// Thread-compatible.
class ColumnTyper {
 public:
  // Borrows `layout`.
  ColumnTyper(const CsvLayout& layout, size_t column);

  void Add(absl::string_view field);

  // The type is unknown if it is not declared and all values were missing.
  ColumnInfo info() const;
  // Of a number: whether all values were integers.
  bool whole() const { return whole_; }
  // Of a text: whether most values look like numbers or dates, and none like a
  // code such as V45 or 0420.
  bool doubtful() const {
    return info().type == ColumnType::kText && !is_text_ &&
           2 * (numbers_ + dates_ + unclear_dates_) > values_;
  }

 private:
  const CsvLayout* layout_;
  size_t column_;
  ColumnInfo declared_;
  bool is_text_ = false;  // No further value can change that.
  bool whole_ = true;
  int64_t values_ = 0, numbers_ = 0, booleans_ = 0, dates_ = 0,
          unclear_dates_ = 0;
};

// Returns one for each of the layout's features.
std::vector<ColumnTyper> TypersOf(const CsvLayout& layout);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_SOURCES_COLUMN_TYPES_H_

// Detects a CSV file's dialect and columns from its first rows.
#ifndef PARLEY_MODULES_TABLES_CSV_CSV_LAYOUT_H_
#define PARLEY_MODULES_TABLES_CSV_CSV_LAYOUT_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/warning.h"
#include "common/data/csv/csv_number.h"
#include "modules/tables/csv/csv.h"
#include "modules/tables/csv/typed_csv.h"
#include "modules/tables/expressions/expression.h"

namespace parley {

// The code of a warning that concerns formulas, but not SQL.
inline constexpr char kNumbersAsText[] = "numbers_as_text";

struct CsvLayout {
  char separator = ',';
  Decimal decimal = Decimal::kPoint;
  // How each of `names` writes its values.
  std::vector<FieldForm> forms = {};
  int64_t header = 0;  // The header's line number, or 0 without a header.
  // One name per field, and then one per derived column. A column with an empty
  // name is skipped.
  std::vector<std::string> names = {};
  size_t file_columns = 0;
  // The header's fields, before any is numbered or renamed.
  std::vector<std::string> written_header = {};
  // For each column that repeats a name, the first column with that name.
  std::map<size_t, size_t> namesakes = {};
  // What the file declares: one for each of its columns, or none.
  std::vector<ColumnInfo> declared = {};
  // For each name, whether the site hides it or a derived column replaces it.
  std::vector<bool> hidden = {};
  // A derived column that nothing needs has no name, and is always missing.
  std::vector<DerivedColumn> derived = {};
  std::optional<Expression> filter = {};
  // The columns without which a row is incomplete, also by skip_missing.
  std::vector<size_t> required = {};
  std::vector<size_t> auxiliary = {};
  std::optional<size_t> target = {};  // May be unset with without_target.
  std::optional<size_t> group = {};
  std::optional<size_t> unit = {};
  std::optional<size_t> duration = {};
  std::vector<size_t> features = {};
  // The columns in which a text such as NA is a value.
  std::vector<size_t> literal = {};
  // The features whose numbers are codes with leading zeros, and so are text.
  std::vector<size_t> codes = {};

  // Messages for the caller to log: what was detected, and warnings.
  std::vector<std::string> notes = {};
  Warnings doubts = {};
};

// The header is the first row that contains the target's name and has more
// fields than the rows above it; the separator is the one that yields such a
// row. Names without an exact match are matched ignoring case. Returns
// InvalidArgument, with the line and the option to set, if the header is
// missing or looks like data, a column is missing, or the decimal
// separator is ambiguous. Passes on InputFile's errors.
absl::StatusOr<CsvLayout> FindCsvLayout(const CsvOptions& options);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CSV_CSV_LAYOUT_H_

// Finds the columns of a CSV file that the site's options and the run name.
#ifndef PARLEY_MODULES_TABLES_CSV_CSV_COLUMNS_H_
#define PARLEY_MODULES_TABLES_CSV_CSV_COLUMNS_H_

#include <cstddef>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "modules/tables/csv/csv.h"
#include "modules/tables/csv/csv_layout.h"

namespace parley {

// Precedes a name in CsvOptions::auxiliary whose values are identifiers. Rows
// get a number for each, even if the site ignores the column. A run file cannot
// contain the mark, which is not UTF-8.
inline constexpr char kIdentifierMark[] = "\xFF";

// Returns whether the error is that a column is not there, or is hidden.
bool IsNoSuchColumn(const absl::Status& error);

// Returns the file's name for a column that identifies the header, or "".
std::string AnchorColumn(const CsvOptions& options);

// Given the header's names in `layout`, renames them, appends the derived
// columns, and sets the role of each column. Returns the file's columns that
// expressions read, or InvalidArgument if a column is missing or ambiguous.
absl::StatusOr<std::set<size_t>> AssignCsvColumns(const CsvOptions& options,
                                                  CsvLayout& layout);

// Returns the message for an unknown column `name`. It lists those of `names`
// that `options` does not hide from runs.
std::string NoSuchColumn(const CsvOptions& options, absl::string_view owner,
                         const std::string& name,
                         std::vector<std::string> names);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CSV_CSV_COLUMNS_H_

// The CSV that converters and SQL write, which keeps what a column is. Before
// the header, it may have a line for each column:
//
//   #parley-column,NAME,TYPE,LABEL[,LEVEL]...
//
// "#parley-warning,TEXT" may follow such a line, and "#parley-note,TEXT" says
// something about the whole table.
//
// Such a file has commas, decimal points and ISO dates. NA is a missing value,
// and a text that could be taken for anything else has kTextMark.
#ifndef PARLEY_MODULES_TABLES_CSV_TYPED_CSV_H_
#define PARLEY_MODULES_TABLES_CSV_TYPED_CSV_H_

#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"

namespace parley {

inline constexpr absl::string_view kColumnLine = "#parley-column";
inline constexpr absl::string_view kWarningLine = "#parley-warning";
inline constexpr absl::string_view kNoteLine = "#parley-note";
// In this format, it begins a note that is a warning without values.
inline constexpr absl::string_view kWarningNote = "warning: ";

enum class ColumnType { kUnknown, kNumber, kBoolean, kDate, kText, kCategory };

// Returns "number" and so on, or "" for kUnknown.
const char* NameOfColumnType(ColumnType type);

struct ColumnInfo {
  std::string name = {};
  ColumnType type = ColumnType::kUnknown;
  std::string label = {};                // A description for people.
  std::vector<std::string> levels = {};  // Of a category, in order, unmarked.
  // For those who use the column. It continues "column NAME ".
  std::string warning = {};
};

// Parses the fields of a line that begins with kColumnLine.
ColumnInfo ParseColumnLine(absl::Span<const absl::string_view> fields);

// Returns the lines up to and including the header.
std::string TypedCsvHeader(absl::Span<const ColumnInfo> columns);

// Returns the line for a note, which must precede the header.
std::string TypedCsvNote(absl::string_view text);

// Each appends one field, without a separator. NaN is a missing value.
void AppendCsvNumber(double value, std::string& out);
void AppendCsvText(absl::string_view text, std::string& out);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CSV_TYPED_CSV_H_

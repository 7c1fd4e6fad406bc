// Builds CSV lines that are safe to open in a spreadsheet.
#ifndef PARLEY_COMMON_REPORT_CSV_WRITER_H_
#define PARLEY_COMMON_REPORT_CSV_WRITER_H_

#include <string>

#include "absl/strings/string_view.h"
#include "common/base/json.h"

namespace parley {

struct CsvStyle {
  char separator = ',';
  bool decimal_comma = false;
};

// Appends a cell to *line, preceded by a separator unless it is the first. Text
// that a spreadsheet would treat as a formula is prefixed with an apostrophe.
void AddCell(const CsvStyle& style, absl::string_view text, std::string* line);
void AddCell(const CsvStyle& style, double number, std::string* line,
             int significant_digits = 6);

// Returns a header and a line for each of an array's flat objects. Numbers
// keep all their digits, a null or absent value is an empty cell, and control
// characters are escaped.
std::string CsvOfRecords(const Json& records);

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_CSV_WRITER_H_

// Lines of CSV that a spreadsheet reads as they are meant.
#ifndef PARLEY_TOOLS_CLI_CSV_WRITER_H_
#define PARLEY_TOOLS_CLI_CSV_WRITER_H_

#include <string>

#include "absl/strings/string_view.h"

namespace parley {

struct CsvStyle {
  char separator = ',';
  bool decimal_comma = false;
};

// Appends a cell to *line, with a separator before it unless it is the first.
// Text that a spreadsheet would take for a formula gets an apostrophe before
// it, by which it stays text there.
void AddCell(const CsvStyle& style, absl::string_view text, std::string* line);
void AddCell(const CsvStyle& style, double number, std::string* line,
             int significant_digits = 6);

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_CSV_WRITER_H_

// Splits a line of comma-separated text (RFC 4180) into its fields.
#ifndef PARLEY_MODULES_TABLES_CSV_CSV_LINE_H_
#define PARLEY_MODULES_TABLES_CSV_CSV_LINE_H_

#include <string>
#include <vector>

#include "absl/strings/string_view.h"

namespace parley {

// Spaces and tabs around a field do not count. A field in quotes may hold
// separators, spaces, line ends, and quotes, which are doubled. Returns what is
// wrong with the line, or nothing; *goes_on tells whether that is a quote which
// the next line may close. Reuses the memory of *fields.
std::string SplitCsvLine(absl::string_view line,
                         std::vector<std::string>* fields, char separator = ',',
                         bool* goes_on = nullptr);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CSV_CSV_LINE_H_

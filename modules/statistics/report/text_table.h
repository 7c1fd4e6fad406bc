// Lays out tables for the terminal.
#ifndef PARLEY_MODULES_STATISTICS_REPORT_TEXT_TABLE_H_
#define PARLEY_MODULES_STATISTICS_REPORT_TEXT_TABLE_H_

#include <string>
#include <vector>

namespace parley {

// Aligns the first column to the left, and the others to the right. In a line
// that is shorter than the first, the last cell spans the remaining columns; no
// line may be longer. Control characters are escaped.
std::string AlignColumns(std::vector<std::vector<std::string>> table);

// Returns the lines, escaped in the same way, each with a newline.
std::string VisibleLines(const std::vector<std::string>& lines);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_REPORT_TEXT_TABLE_H_

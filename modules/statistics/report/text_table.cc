#include "modules/statistics/report/text_table.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "common/base/utf8.h"
#include "common/base/visible_text.h"

namespace parley {

std::string AlignColumns(std::vector<std::vector<std::string>> table) {
  std::vector<size_t> widths(table[0].size());
  const auto width_of = [&](const auto& line, size_t i) -> size_t {
    if (i > 0 && i + 1 == line.size() && line.size() < widths.size()) {
      return widths[i];
    }
    return CountCharacters(line[i]);
  };
  for (auto& line : table) {
    for (size_t i = 0; i < line.size(); ++i) {
      line[i] = VisibleText(line[i]);
      widths[i] = std::max(widths[i], width_of(line, i));
    }
  }
  std::string text;
  for (const auto& line : table) {
    std::string out;
    for (size_t i = 0; i < line.size(); ++i) {
      const std::string pad(widths[i] - width_of(line, i), ' ');
      absl::StrAppend(&out, i == 0 ? line[i] + pad : "  " + pad + line[i]);
    }
    absl::StrAppend(&text, absl::StripTrailingAsciiWhitespace(out), "\n");
  }
  return text;
}

std::string VisibleLines(const std::vector<std::string>& lines) {
  std::string text;
  for (const std::string& line : lines) {
    absl::StrAppend(&text, VisibleText(line), "\n");
  }
  return text;
}

}  // namespace parley

#include "common/data/csv_records.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/data/csv_line.h"

namespace parley {
namespace {

// A quote that is open for longer was never closed.
constexpr size_t kLongestRow = 1 << 20;

// As SplitCsvLine, where there are no quotes, without a copy.
void SplitPlain(absl::string_view line, char separator,
                std::vector<absl::string_view>& fields) {
  const auto is_space = [separator](char c) {
    return c == ' ' || (c == '\t' && separator != '\t');
  };
  const char* begin = line.data();
  const char* const end = begin + line.size();
  while (true) {
    const char* after = begin;
    while (after != end && *after != separator) ++after;
    const char* last = after;
    while (begin != last && is_space(*begin)) ++begin;
    while (begin != last && is_space(last[-1])) --last;
    fields.emplace_back(begin, static_cast<size_t>(last - begin));
    if (after == end) return;
    begin = after + 1;
  }
}

bool IsBlank(absl::string_view line) {
  return line.find_first_not_of(" \t") == line.npos;
}

}  // namespace

absl::StatusOr<CsvRecords> CsvRecords::Open(const std::string& path,
                                            char separator) {
  PARLEY_ASSIGN_OR_RETURN(LineReader lines, LineReader::Open(path));
  return CsvRecords(path, separator, std::move(lines));
}

absl::StatusOr<bool> CsvRecords::Next() {
  do {
    PARLEY_ASSIGN_OR_RETURN(const bool more, lines_.Next());
    if (!more) return false;
  } while (IsBlank(lines_.line()));
  line_ = lines_.number();
  fields_.clear();
  if (line_ == 1 && lines_.line().find('\0') != absl::string_view::npos) {
    return Error(
        "expected text, got binary data (or UTF-16 without a byte order mark); "
        "export the table as CSV in UTF-8");
  }
  if (lines_.line().find('"') == absl::string_view::npos) {
    SplitPlain(lines_.line(), separator_, fields_);
    return true;
  }
  bool goes_on;
  std::string wrong =
      SplitCsvLine(lines_.line(), &unquoted_, separator_, &goes_on);
  if (goes_on) {
    std::string row(lines_.line());
    while (goes_on && row.size() < kLongestRow) {
      PARLEY_ASSIGN_OR_RETURN(const bool more, lines_.Next());
      if (!more) break;
      const absl::string_view line = lines_.line();
      absl::StrAppend(&row, "\n", line);
      // Each quote opens or closes: only then may the row be at its end.
      if (std::count(line.begin(), line.end(), '"') % 2 == 0) continue;
      wrong = SplitCsvLine(row, &unquoted_, separator_, &goes_on);
    }
  }
  if (!wrong.empty()) return Error(wrong);
  fields_.assign(unquoted_.begin(), unquoted_.end());
  return true;
}

absl::Status CsvRecords::Error(absl::string_view what) const {
  return absl::InvalidArgumentError(
      absl::StrCat(path_, ":", line_, ": ", what));
}

}  // namespace parley

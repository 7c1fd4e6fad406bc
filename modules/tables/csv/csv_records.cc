#include "modules/tables/csv/csv_records.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/base/utf8.h"
#include "modules/tables/csv/csv_line.h"
#include "modules/tables/csv/table_snapshot.h"

namespace parley {
namespace {

// A quote that stays open for more than this many bytes counts as unclosed.
constexpr size_t kLongestRow = 1 << 20;

// Returns a bit for each of the first 64 bytes of `text` that is `wanted`. A
// loop over the bytes would mispredict a branch for every field.
uint64_t PlacesOf(char wanted, absl::string_view text) {
  static_assert(std::endian::native == std::endian::little);
  constexpr uint64_t kOnes = 0x0101010101010101, kLow = 0x7F * kOnes;
  char padded[64] = {};
  if (text.size() < 64) std::ranges::copy(text, padded);
  const char* const bytes = text.size() < 64 ? padded : text.data();
  uint64_t places = 0;
  for (size_t i = 0; i < 64; i += 8) {
    uint64_t word = 0;
    std::memcpy(&word, bytes + i, 8);
    word ^= kOnes * static_cast<unsigned char>(wanted);
    // The high bits of the bytes that are now 0, gathered by a product.
    const uint64_t zeros = ~(((word & kLow) + kLow) | word | kLow);
    places |= ((zeros >> 7) * 0x0102040810204080 >> 56) << i;
  }
  return places;
}

// Like SplitCsvLine for a line without quotes, but does not copy the fields.
void SplitPlain(absl::string_view line, char separator,
                std::vector<absl::string_view>& fields) {
  const char* begin = line.data();
  for (size_t block = 0; block < line.size(); block += 64) {
    uint64_t places = PlacesOf(separator, line.substr(block));
    size_t field = fields.size();
    fields.resize(field + std::popcount(places));
    for (; places != 0; places &= places - 1) {
      const char* const end = line.data() + block + std::countr_zero(places);
      fields[field++] = {begin, static_cast<size_t>(end - begin)};
      begin = end + 1;
    }
  }
  fields.push_back(line.substr(begin - line.data()));
  if (line.find(' ') == line.npos && line.find('\t') == line.npos) return;
  const auto is_space = [](char c) { return c == ' ' || c == '\t'; };
  for (absl::string_view& field : fields) {
    while (!field.empty() && is_space(field.front())) field.remove_prefix(1);
    while (!field.empty() && is_space(field.back())) field.remove_suffix(1);
  }
}

bool IsBlank(absl::string_view line) {
  return std::ranges::all_of(line,
                             [](char c) { return c == ' ' || c == '\t'; });
}

}  // namespace

absl::StatusOr<CsvRecords> CsvRecords::Open(const std::string& path,
                                            char separator,
                                            const TableLocation& table) {
  PARLEY_ASSIGN_OR_RETURN(auto file, TableSnapshot::Open(path, table));
  PARLEY_ASSIGN_OR_RETURN(LineReader lines,
                          LineReader::Open(std::move(file), table.encoding));
  CsvRecords records(path, separator, std::move(lines));
  records.first_line_ = table.header_row;
  return records;
}

absl::StatusOr<bool> CsvRecords::Next() {
  while (true) {
    absl::StatusOr<bool> more = NextRecord();
    if (line_ != 1 || !more.value_or(false)) return more;
    if (fields_[0] == kColumnLine) {
      declared_.push_back(ParseColumnLine(fields_));
    } else if (fields_[0] == kWarningLine && !declared_.empty()) {
      declared_.back().warning = std::string(fields_.back());
    } else if (fields_[0] == kNoteLine) {
      notes_.emplace_back(fields_.back());
    } else {
      return true;
    }
    declaration_lines_ = lines_.number();
  }
}

absl::StatusOr<bool> CsvRecords::NextLine() {
  const absl::StatusOr<bool> more = lines_.Next();
  if (!more.value_or(false) || IsUtf8(lines_.line())) return more;
  has_invalid_text_ = true;
  line_ = lines_.number() - declaration_lines_;
  return Error(
      absl::StrCat("the text is not valid ", Printable(lines_.encoding()),
                   "; save the file as UTF-8, or name its encoding, as in "
                   "csv:FILE,encoding=windows-1252"));
}

absl::StatusOr<bool> CsvRecords::NextRecord() {
  do {
    PARLEY_ASSIGN_OR_RETURN(const bool more, NextLine());
    if (!more) return false;
    if (first_line_ > 0 && absl::StrContains(lines_.line(), "#parley-"))
      first_line_ = 0;
  } while (IsBlank(lines_.line()) || lines_.number() < first_line_);
  line_ = lines_.number() - declaration_lines_;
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
      PARLEY_ASSIGN_OR_RETURN(const bool more, NextLine());
      if (!more) break;
      const absl::string_view line = lines_.line();
      absl::StrAppend(&row, "\n", line);
      // Only a line with an odd number of quotes can close the open field.
      if (std::count(line.begin(), line.end(), '"') % 2 == 0) continue;
      wrong = SplitCsvLine(row, &unquoted_, separator_, &goes_on);
    }
  }
  if (!wrong.empty()) return Error(wrong);
  fields_.assign(unquoted_.begin(), unquoted_.end());
  return true;
}

absl::Status CsvRecords::FileError(absl::string_view what) const {
  return absl::InvalidArgumentError(absl::StrCat(path_, ": ", what));
}

absl::Status CsvRecords::Error(absl::string_view what) const {
  return absl::InvalidArgumentError(
      absl::StrCat(path_, ":", line_, ": ", what));
}

}  // namespace parley

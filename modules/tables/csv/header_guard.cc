#include "modules/tables/csv/header_guard.h"

#include <algorithm>
#include <atomic>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/cord.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "common/base/text_mark.h"
#include "common/data/csv/csv_number.h"
#include "common/data/spelling.h"

namespace parley {
namespace {

constexpr char kDoubtfulHeaderMark[] = "parley/doubtful-header";
std::atomic<bool> requires_evident_headers = false;

// Each column is evidence for or against a header. One field that is clearly a
// value outweighs one that is clearly a name, such as a remark among numbers.
constexpr int kClearlyName = 3, kProbablyName = 1;
constexpr int kClearlyValue = -4, kProbablyValue = -1;
constexpr int kEvidenceForHeader = 2;

// kNumeric includes dates and "<5". A code has a letter first, and a digit.
enum class FieldShape { kNumeric, kCode, kLowerCase, kOtherText };

FieldShape ShapeOfField(absl::string_view field) {
  const auto digit = std::ranges::find_if(field, absl::ascii_isdigit);
  if (digit != field.end()) {
    const bool has_letter = std::any_of(field.begin(), digit, [](char c) {
      return absl::ascii_isalpha(c) || !absl::ascii_isascii(c);
    });
    return has_letter ? FieldShape::kCode : FieldShape::kNumeric;
  }
  return std::ranges::any_of(field, absl::ascii_isupper)
             ? FieldShape::kOtherText
             : FieldShape::kLowerCase;
}

// Returns what precedes the first digit, with A and a in place of all letters.
std::string FormOfBeginning(absl::string_view code) {
  std::string form(code.substr(0, code.find_first_of("0123456789")));
  for (char& c : form) {
    if (absl::ascii_isalpha(c)) c = absl::ascii_isupper(c) ? 'A' : 'a';
  }
  return form;
}

// Exports have more words for a missing value than the reader accepts.
bool MayMeanMissing(absl::string_view field) {
  constexpr absl::string_view kWords[] = {
      "\\n", "(null)", "[null]", "<null>", "unknown", "missing", "refused"};
  return IsMissing(field) || std::ranges::all_of(field, absl::ascii_ispunct) ||
         std::ranges::count(kWords, absl::AsciiStrToLower(field)) > 0;
}

bool LooksLikeYear(absl::string_view field) {
  int year = 0;
  return absl::SimpleAtoi(field, &year) && year >= 1800 && year <= 2100;
}

std::vector<absl::string_view> ValuesBelowHeader(absl::Span<const CsvRow> rows,
                                                 size_t column) {
  std::vector<absl::string_view> values;
  for (const CsvRow& row : rows.subspan(1)) {
    // R writes no name above its row names.
    const size_t i = column + (row.fields.size() == rows[0].fields.size() + 1 &&
                               !row.fields.back().empty());
    if (i < row.fields.size() && !IsMissing(row.fields[i]))
      values.push_back(Unmarked(row.fields[i]));
  }
  return values;
}

int EvidenceOfText(absl::string_view name,
                   const std::vector<absl::string_view>& values) {
  if (values.empty()) return 0;
  const FieldShape shape = ShapeOfField(name);
  size_t alike = 0, with_digits = 0;
  for (const absl::string_view value : values) {
    if (value == name) return kClearlyValue;
    const FieldShape other = ShapeOfField(value);
    alike += other == shape;
    with_digits += other <= FieldShape::kCode;
  }
  if (shape == FieldShape::kCode && alike > 0) {
    // The name icd10 does not begin like the codes below it, such as E11.
    std::set<std::string> beginnings;
    for (const absl::string_view value : values)
      beginnings.insert(FormOfBeginning(value));
    const bool differs =
        beginnings.size() <= 2 && !beginnings.contains(FormOfBeginning(name));
    return differs ? kProbablyName : kClearlyValue;
  }
  if (2 * with_digits > values.size()) return kClearlyName;
  // A value would probably be one of the categories.
  const bool has_categories =
      5 * std::set(values.begin(), values.end()).size() <= values.size();
  return alike == 0 || has_categories ? kProbablyName : kProbablyValue;
}

bool DiffersFromRowsBelow(absl::Span<const CsvRow> rows) {
  int evidence = 0, texts = 0, numbers = 0;
  // Numbers are names if they count the columns, or are years above other data.
  bool are_counted = true, are_years = true;
  int64_t previous = 0;
  for (size_t i = 0; i < rows[0].fields.size(); ++i) {
    const std::string& name = rows[0].fields[i];
    if (MayMeanMissing(name)) continue;
    const auto values = ValuesBelowHeader(rows, i);
    if (ShapeOfField(name) != FieldShape::kNumeric) {
      ++texts;
      evidence += EvidenceOfText(name, values);
      continue;
    }
    int number = 0;
    are_counted &= absl::SimpleAtoi(name, &number) &&
                   (numbers == 0 || number == previous + 1);
    are_years &=
        LooksLikeYear(name) &&
        2 * std::ranges::count_if(values, LooksLikeYear) < std::ssize(values);
    previous = number;
    ++numbers;
  }
  const bool are_names = (are_years && numbers >= 2) ||
                         (are_counted && numbers >= (texts == 0 ? 3 : 6));
  evidence += numbers * (are_names ? kClearlyName : kClearlyValue);
  return evidence >= kEvidenceForHeader;
}

// A name from a run confirms nothing, because it could be a guess at a value.
bool SiteNamesAColumn(const CsvOptions& options, const CsvRow& header) {
  std::set<std::string> keys = {NameKey(options.target)};
  for (const auto& [from, to] : options.renamed) keys.insert(NameKey(from));
  // A number may be meant as a position. With `use`, other columns are hidden.
  std::erase_if(keys, [](const std::string& key) {
    return key.empty() || ShapeOfField(key) == FieldShape::kNumeric;
  });
  for (const std::string& name : options.use) keys.insert(NameKey(name));
  return std::ranges::any_of(header.fields, [&keys](const std::string& name) {
    return keys.contains(NameKey(name));
  });
}

}  // namespace

void RequireEvidentHeaders() { requires_evident_headers = true; }

absl::Status CheckHeaderIsEvident(const CsvOptions& options,
                                  absl::Span<const CsvRow> rows) {
  if (!requires_evident_headers || options.header.has_value() ||
      SiteNamesAColumn(options, rows[0]) || DiffersFromRowsBelow(rows))
    return absl::OkStatus();
  absl::Status error = absl::FailedPreconditionError(absl::StrCat(
      options.path,
      ": the table may have no header, and a row must not leave the site as "
      "column names; add a header, or add header=yes to the site's options for "
      "this table if it has one (for a command, data: \"csv:-,header=yes\")"));
  error.SetPayload(kDoubtfulHeaderMark, absl::Cord());
  return error;
}

bool IsDoubtfulHeader(const absl::Status& error) {
  return error.GetPayload(kDoubtfulHeaderMark).has_value();
}

}  // namespace parley

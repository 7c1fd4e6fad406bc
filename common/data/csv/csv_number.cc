#include "common/data/csv/csv_number.h"

#include <algorithm>
#include <iterator>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/types/span.h"
#include "common/base/text_mark.h"

namespace parley {
namespace {

constexpr size_t kLongestNumber = 64;
constexpr size_t kThousand = 3;  // digits

bool AreDigits(absl::string_view text) {
  return !text.empty() &&
         std::all_of(text.begin(), text.end(), absl::ascii_isdigit);
}

// Removes the thousands separator `mark` from `whole`. Returns nullopt if the
// digits are not correctly grouped in threes.
std::optional<std::string> JoinDigitGroups(absl::string_view whole, char mark) {
  const std::vector<absl::string_view> groups = absl::StrSplit(whole, mark);
  if (groups[0].empty() || groups[0].size() > kThousand ||
      groups[0][0] == '0') {
    return std::nullopt;
  }
  std::string digits;
  for (size_t i = 0; i < groups.size(); ++i) {
    if (!AreDigits(groups[i]) || (i > 0 && groups[i].size() != kThousand)) {
      return std::nullopt;
    }
    absl::StrAppend(&digits, groups[i]);
  }
  return digits;
}

// Converts typographic spaces, apostrophes and minus signs to ASCII, and trims.
std::string NormalizeNumberText(absl::string_view text) {
  std::string simple = absl::StrReplaceAll(text, {{"\xC2\xA0", " "},
                                                  {"\xE2\x80\xAF", " "},
                                                  {"\xE2\x80\x99", "'"},
                                                  {"\xE2\x88\x92", "-"}});
  absl::StripAsciiWhitespace(&simple);
  return simple;
}

// Converts normalized text with the decimal separator `decimal` to the form
// that ParseNumber takes. Returns nullopt if its separators do not fit.
std::optional<std::string> ReadMarked(absl::string_view text, char decimal) {
  std::string plain;
  if (!text.empty() && (text[0] == '-' || text[0] == '+')) {
    if (text[0] == '-') plain = "-";
    text.remove_prefix(1);
    if (text.empty() || text[0] == '-' || text[0] == '+') return std::nullopt;
  }
  const size_t point = std::min(text.find(decimal), text.size());
  const absl::string_view whole = text.substr(0, point);
  const absl::string_view rest = text.substr(point);
  if (rest.find_first_of(".,' ", 1) != rest.npos) return std::nullopt;
  const size_t mark = whole.find_first_of(".,' ");
  if (mark == whole.npos) {
    absl::StrAppend(&plain, whole);
  } else {
    const std::optional<std::string> digits =
        JoinDigitGroups(whole, whole[mark]);
    if (!digits) return std::nullopt;
    absl::StrAppend(&plain, *digits);
  }
  if (!rest.empty()) absl::StrAppend(&plain, ".", rest.substr(1));
  return plain;
}

bool IsPlain(const std::optional<std::string>& plain) {
  double ignored;
  return plain && ParseNumber(*plain, ignored) == nullptr;
}

Marks MarksOfNormalized(absl::string_view text) {
  const std::optional<std::string> point = ReadMarked(text, '.');
  const std::optional<std::string> comma = ReadMarked(text, ',');
  const bool by_point = IsPlain(point);
  const bool by_comma = IsPlain(comma);
  if (by_point && by_comma)
    return *point == *comma ? Marks::kNone : Marks::kEither;
  if (by_point) return Marks::kPoint;
  return by_comma ? Marks::kComma : Marks::kNoNumber;
}

bool IsOneOf(absl::string_view text,
             absl::Span<const absl::string_view> words) {
  return std::ranges::any_of(words, [&](absl::string_view word) {
    return absl::EqualsIgnoreCase(text, word);
  });
}

}  // namespace

Marks MarksOf(absl::string_view text) {
  if (text.size() > kLongestNumber) return Marks::kNoNumber;
  return MarksOfNormalized(NormalizeNumberText(text));
}

bool IsMissingMark(absl::string_view text) {
  static constexpr absl::string_view kWords[] = {
      "",    "?",    "NA",   "N/A",  "#N/A", "#NA", "<NA>",
      "NaN", "-NaN", "null", "none", "nil",  "."};
  text = absl::StripAsciiWhitespace(text);
  return text.size() <= 4 && IsOneOf(text, kWords);
}

bool IsNone(absl::string_view text) {
  return IsOneOf(absl::StripAsciiWhitespace(text), {"none", "nil"});
}

std::optional<bool> TruthOf(absl::string_view text) {
  text = Unmarked(text);
  if (text.empty() || absl::ascii_isdigit(text.back())) return std::nullopt;
  if (IsOneOf(text, {"true", "yes"})) return true;
  if (IsOneOf(text, {"false", "no"})) return false;
  return std::nullopt;
}

std::optional<std::string> PlainNumber(absl::string_view text,
                                       Decimal decimal) {
  text = Unmarked(text);
  if (text.size() > kLongestNumber) return std::string(text);
  if (const std::optional<bool> truth = TruthOf(text))
    return *truth ? "1" : "0";
  const std::string simple = NormalizeNumberText(text);
  bool comma = decimal == Decimal::kComma;
  if (decimal == Decimal::kPerhapsPoint || decimal == Decimal::kUnknown) {
    const Marks marks = MarksOfNormalized(simple);
    if (marks == Marks::kEither) return std::nullopt;
    comma = marks == Marks::kComma;
  }
  return ReadMarked(simple, comma ? ',' : '.').value_or("?");
}

}  // namespace parley

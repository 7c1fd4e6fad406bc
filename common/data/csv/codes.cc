#include "common/data/csv/codes.h"

#include <algorithm>
#include <charconv>
#include <limits>
#include <system_error>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/strip.h"
#include "common/base/text_mark.h"
#include "common/data/spelling.h"

namespace parley {

std::string UsualDigits(double x) {
  x += 0.0;  // Not a negative zero.
  char text[32];
  auto end =
      std::to_chars(text, text + sizeof text, x, std::chars_format::fixed);
  if (end.ec != std::errc()) end = std::to_chars(text, text + sizeof text, x);
  return std::string(text, end.ptr);
}

std::string CodeText(absl::string_view field, FieldForm form) {
  double x = 0;
  if (IsMarkedText(field) || std::ranges::none_of(field, absl::ascii_isdigit) ||
      ReadNumber(field, form.decimal, x) != nullptr) {
    return ComposedText(Unmarked(field));
  }
  std::string text = ValueOfCode(field) == x
                         ? std::string(field)
                         : PlainNumber(field, form.decimal).value_or("");
  // Programs write an exponent with its sign, and round -0.01 to -0.0.
  if (text.find_first_of("+-", 1) != text.npos || (x == 0 && text[0] == '-')) {
    return UsualDigits(x);
  }
  if (text.back() == '.') text.pop_back();
  const size_t first = text[0] == '-' ? 1 : 0;
  if (text[first] == '.') text.insert(first, "0");
  return text;
}

bool HasLeadingZero(absl::string_view field) {
  return field.size() > 1 && field[0] == '0' &&
         std::ranges::all_of(field, absl::ascii_isdigit);
}

absl::string_view WithoutZeroFraction(absl::string_view text) {
  const size_t point = text.find_last_not_of('0');
  const bool has =
      point != text.npos && text[point] == '.' && ValueOfCode(text);
  return has ? text.substr(0, point) : text;
}

bool IsCode(absl::string_view text) {
  const std::optional<double> x = ValueOfCode(text);
  return x && WithoutZeroFraction(text) != UsualDigits(*x);
}

bool IsClearlyCode(absl::string_view text) {
  if (absl::StrContains(text, '.')) {
    while (absl::ConsumeSuffix(&text, "0")) {
    }
  }
  return IsCode(text);
}

bool IsLongCode(absl::string_view text) {
  absl::ConsumePrefix(&text, "-");
  text = WithoutZeroFraction(text);
  return text.size() > std::numeric_limits<double>::digits10 &&
         std::ranges::all_of(text, absl::ascii_isdigit);
}

std::optional<double> ValueOfCode(absl::string_view text) {
  double x = 0;
  if (ParseNumber(text, x) != nullptr) return std::nullopt;
  return x + 0.0;
}

}  // namespace parley

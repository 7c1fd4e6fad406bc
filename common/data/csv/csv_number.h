// Parses numbers as they appear in tables: 0.5, 0,5, 1.234,5, 1 234.5, yes.
#ifndef PARLEY_COMMON_DATA_CSV_CSV_NUMBER_H_
#define PARLEY_COMMON_DATA_CSV_CSV_NUMBER_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/strings/string_view.h"
#include "common/data/csv/dates.h"
#include "common/data/parse_number.h"

namespace parley {

// A file's decimal separator. The other mark, a space or an apostrophe may
// separate thousands.
enum class Decimal : uint8_t {
  kUnknown,
  kPoint,
  kComma,
  // A point, but 1,234 is refused as ambiguous.
  kPerhapsPoint,
};

// How a column writes its values.
struct FieldForm {
  FieldForm(Decimal decimal = Decimal::kPoint,
            DateOrder dates = DateOrder::kUnknown)
      : decimal(decimal), dates(dates) {}
  Decimal decimal;
  DateOrder dates;
  bool keeps_none = false;  // None and nil are words, not missing values.
  // A whole number with a leading zero is a code, and so a text.
  bool may_have_codes = false;
};

// The decimal separator that one number implies. kEither is 1.234 or 1,234.
enum class Marks { kNoNumber, kNone, kPoint, kComma, kEither };
Marks MarksOf(absl::string_view text);

// Returns whether `text` marks a missing value: empty, ?, NA, NaN, null, etc.
bool IsMissingMark(absl::string_view text);
// The same, but quicker for numbers, since no mark ends in a digit.
inline bool IsMissing(absl::string_view text) {
  return (text.empty() || text.back() < '0' || text.back() > '9') &&
         IsMissingMark(text);
}
// Returns whether `text` is one of those marks that may also be a category.
bool IsNone(absl::string_view text);
inline bool IsMissing(absl::string_view text, bool keeps_none) {
  return IsMissing(text) && !(keeps_none && IsNone(text));
}

// Parses true, yes, false and no, ignoring case.
std::optional<bool> TruthOf(absl::string_view text);

// Also parses PostgreSQL's t and f. Use it only where no category can stand.
inline std::optional<bool> SqlTruthOf(absl::string_view text) {
  return text == "t" || text == "f" ? text == "t" : TruthOf(text);
}

// Converts `text` to the form that ParseNumber takes, which then rejects it if
// it is not a number. Returns nullopt if its separator is ambiguous.
std::optional<std::string> PlainNumber(absl::string_view text, Decimal decimal);

// Parses a finite T. Returns null, or an error such as "is not a number".
template <typename T>
const char* ReadNumber(absl::string_view text, Decimal decimal, T& out) {
  // Numbers without thousands separators need no allocation.
  if (decimal == Decimal::kPoint || decimal == Decimal::kPerhapsPoint) {
    if (ParseNumber(text, out) == nullptr) return nullptr;
  } else if (char pointed[32]; text.size() <= sizeof pointed) {
    bool marks = false;
    for (size_t i = 0; i < text.size(); ++i) {
      const bool comma = text[i] == ',' && decimal == Decimal::kComma;
      marks = marks || text[i] == '.' || (text[i] == ',' && !comma);
      pointed[i] = comma ? '.' : text[i];
    }
    if (!marks &&
        ParseNumber(absl::string_view(pointed, text.size()), out) == nullptr) {
      return nullptr;
    }
  }
  const std::optional<std::string> plain = PlainNumber(text, decimal);
  if (!plain) {
    return "is ambiguous (decimal or thousands separator); set decimal_comma "
           "to true or false";
  }
  return ParseNumber(*plain, out);
}

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_CSV_CSV_NUMBER_H_

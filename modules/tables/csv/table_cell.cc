#include "modules/tables/csv/table_cell.h"

#include <algorithm>
#include <charconv>

#include "absl/strings/ascii.h"
#include "absl/strings/strip.h"
#include "common/data/csv/codes.h"
#include "common/data/spelling.h"

namespace parley {
namespace {

bool HasDigit(absl::string_view text) {
  return std::ranges::any_of(text, absl::ascii_isdigit);
}

// Words and identifiers are common, and ReadNumber is slow to reject them.
bool MayBeNumeral(absl::string_view text) {
  return HasDigit(text) && !absl::ascii_isalpha(text[0]);
}

}  // namespace

void TableCell::Classify(FieldForm form) {
  if (IsMissing(field_)) {
    is_none_ = IsNone(field_);
    content_ = is_none_ && form.keeps_none ? Kind::kText : Kind::kMissing;
    return;
  }
  is_literal_ =
      IsMarkedText(field_) || (form.may_have_codes && HasLeadingZero(field_));
  content_ = Kind::kText;
  if (const std::optional<bool> truth = TruthOf(field_)) {
    content_ = Kind::kBoolean;
    number_ = *truth ? 1 : 0;
    return;
  }
  constexpr size_t kShortestDate = 6;
  Timestamp time;
  if (field_.size() >= kShortestDate && HasDigit(field_))
    date_kind_ = ReadTimestamp(field_, form.dates, time);
  if (date_kind_ == DateKind::kDate) {
    content_ = Kind::kDate;
    number_ = time.days;
    has_time_ = time.has_time;
    zone_ = time.zone;
  } else if (MayBeNumeral(text()) &&
             ReadNumber(field_, decimal_, number_) == nullptr) {
    content_ = Kind::kNumber;
  }
}

TableCell TableCell::WithLiteral(bool is_literal) const {
  TableCell cell = *this;
  cell.is_literal_ = is_literal && !missing();
  return cell;
}

const char* TableCell::WhyNoNumber() const {
  double ignored = 0;
  const char* const why = MayBeNumeral(text())
                              ? ReadNumber(field_, decimal_, ignored)
                              : ParseNumber(text(), ignored);
  return why != nullptr ? why : "is not a number";
}

const char* TableCell::ToQuantity(double& x) const {
  if (date_kind_ == DateKind::kUnclear) {
    return "is a date, but the order of day and month is unknown: set dates to "
           "day_first or month_first, or convert it to the form 2020-12-31";
  }
  if (content_ != Kind::kDate) return ToNumber(x);
  x = timestamp().DaysIn(0);
  return nullptr;
}

bool TableCell::IsWord() const {
  return content_ == Kind::kText && date_kind_ != DateKind::kUnclear &&
         (!HasDigit(field_) || MarksOf(text()) == Marks::kNoNumber);
}

std::string TableCell::Category() const {
  return content_ == Kind::kNumber ? CodeText(field_, decimal_)
                                   : ComposedText(text());
}

std::string TableCell::CategoryByValue() const {
  if (content_ != Kind::kNumber) return std::string(text());
  char digits[32];
  // The sum turns -0 into 0.
  return {digits,
          std::to_chars(digits, digits + sizeof digits, number_ + 0.0).ptr};
}

bool TableCell::IsPlainNumber() const {
  constexpr size_t kExactDigits = 15;
  if (kind() != Kind::kNumber || field_.size() > kExactDigits) return false;
  if (number_ == 0) return field_ == "0";
  const absl::string_view digits = absl::StripPrefix(field_, "-");
  const char mark = decimal_ == Decimal::kComma ? ',' : '.';
  bool has_fraction = false;
  for (const char c : digits) {
    if (c != mark && !absl::ascii_isdigit(c)) return false;
    has_fraction |= c == mark;
  }
  // A number that is not 0 has more than one character if it begins with 0.
  const bool is_padded = digits[0] == '0' && digits[1] != mark;
  return !is_padded && !(has_fraction && digits.back() == '0');
}

}  // namespace parley

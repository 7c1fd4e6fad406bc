#include "modules/tables/sources/column_types.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/base/text_mark.h"
#include "common/data/csv/codes.h"
#include "common/data/spelling.h"

namespace parley {

absl::StatusOr<CsvRows> OpenColumns(CsvOptions csv,
                                    std::vector<std::string> columns) {
  if (!csv.use.empty() && !csv.target.empty()) csv.use.push_back(csv.target);
  csv.target.clear();
  csv.without_target = csv.keeps_none = true;
  if (columns.empty()) csv.decimal_comma = false;
  csv.columns = std::move(columns);
  return CsvRows::Open(csv);
}

std::optional<int64_t> PlainInteger(absl::string_view field) {
  int64_t value = 0;
  const char* const last = field.data() + field.size();
  const auto [end, error] = std::from_chars(field.data(), last, value);
  if (error != std::errc() || end != last ||
      (field.size() > 1 && field[0] == '0'))
    return std::nullopt;
  return value;
}

std::string DeclaredTypeOf(const CsvOptions& csv, const std::string& column) {
  std::string last;
  for (const auto& [name, type] : csv.types) {
    if (NameKey(name) == NameKey(column)) last = type;
  }
  return last;
}

ColumnTyper::ColumnTyper(const CsvLayout& layout, size_t column)
    : layout_(&layout), column_(column) {
  if (column < layout.declared.size()) declared_ = layout.declared[column];
  declared_.name = layout.names[column];
  is_text_ = declared_.type == ColumnType::kCategory;
}

void ColumnTyper::Add(absl::string_view field) {
  if (is_text_ || layout_->IsMissingIn(column_, field)) return;
  ++values_;
  letters_ += field.size() == 1 && absl::ascii_islower(field[0]);
  double number = 0;
  Timestamp time;
  if (const auto integer = PlainInteger(field)) {
    largest_ = std::max(largest_, std::abs(static_cast<double>(*integer)));
    ++numbers_;
  } else if (const DateKind date = ReadTimestamp(field, layout_->dates, time);
             date != DateKind::kNone) {
    ++(date == DateKind::kDate ? dates_ : unclear_dates_);
    has_time_ |= time.has_time;
    if (time.zone) zones_.insert(*time.zone);
    plain_ &= field.size() >= 10 && field[4] == '-' && field[7] == '-' &&
              !time.zone && absl::ascii_isdigit(field.back());
  } else if (SqlTruthOf(field)) {
    t_ += field == "t";
    f_ += field == "f";
    booleans_ += absl::EqualsIgnoreCase(field, "true") ||
                 absl::EqualsIgnoreCase(field, "false");
  } else if (ReadNumber(field, layout_->decimal, number) == nullptr) {
    ++numbers_;
    whole_ = false;
    largest_ = std::max(largest_, std::abs(number));
    has_fraction_ |= number != std::floor(number);
    is_long_ |= std::round(number * 1e4) / 1e4 != number;
    plain_ &= layout_->decimal != Decimal::kComma &&
              field.find_first_not_of("0123456789.-+e") == field.npos;
    // As a number, it would lose its leading zeros or its last digits.
    has_codes_ |= IsMarkedText(field) ||
                  (field[0] == '0' && absl::ascii_isdigit(field[1])) ||
                  std::ranges::all_of(field, absl::ascii_isdigit);
  } else {
    is_text_ = field.size() > 1 && absl::ascii_isalpha(field[0]) &&
               absl::ascii_isdigit(field[1]);
  }
}

std::vector<ColumnTyper> TypersOf(const CsvLayout& layout) {
  std::vector<ColumnTyper> typers;
  typers.reserve(layout.features.size());
  for (const size_t column : layout.features)
    typers.emplace_back(layout, column);
  return typers;
}

ColumnInfo ColumnTyper::info() const {
  using enum ColumnType;
  ColumnInfo info = declared_;
  if (values_ == 0) return info;
  info.type = is_text_ || has_codes_ ? kText
              : numbers_ == values_  ? kNumber
              : dates_ == values_    ? kDate
              : booleans_ == values_ ? kBoolean
                                     : kText;
  return info;
}

absl::StatusOr<std::string> ColumnTyper::DuckDbType(
    const std::string& declared) const {
  const bool numbers = !is_text_ && numbers_ == values_,
             dates = !is_text_ && dates_ == values_,
             booleans = !is_text_ && booleans_ + t_ + f_ == values_;
  const char* const integer = largest_ < 0x1p31 ? "integer" : "bigint";
  const char* const number =
      is_long_ || largest_ >= 1e11 ? "double" : "decimal";
  if (declared == "number" && numbers) return number;
  if (declared == "integer" && numbers && !has_fraction_) return integer;
  if (declared == "text" || (declared == "boolean" && booleans) ||
      ((declared == "date" || declared == "timestamp") && dates))
    return declared;
  if (!declared.empty()) {
    return absl::FailedPreconditionError(absl::StrCat(
        "column ", Printable(declared_.name), " has the declared type ",
        declared, ", but other values; it needs the replace or dates option"));
  }
  if (is_text_) return "text";
  if (values_ == 0) return "";
  if (numbers) return has_codes_ ? "text" : whole_ ? integer : number;
  if (dates) return has_time_ ? "timestamp" : "date";
  if (booleans) return f_ == values_ ? "letter" : "boolean";
  const bool may_mix = declared_.type != ColumnType::kText || numbers_ == 0;
  return may_mix && 2 * (numbers_ + dates_ + unclear_dates_) > values_ ? "mixed"
                                                                       : "text";
}

}  // namespace parley

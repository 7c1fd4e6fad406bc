#include "modules/tables/sources/column_types.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "common/base/text_mark.h"
#include "common/data/csv/codes.h"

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

std::optional<bool> SqlTruthOf(absl::string_view field) {
  return field == "t" || field == "f" ? std::optional(field == "t")
                                      : TruthOf(field);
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
  double number = 0;
  Timestamp time;
  if (PlainInteger(field)) {
    ++numbers_;
  } else if (const DateKind date = ReadTimestamp(field, layout_->dates, time);
             date != DateKind::kNone) {
    ++(date == DateKind::kDate ? dates_ : unclear_dates_);
  } else if (SqlTruthOf(field)) {
    ++truths_;
    booleans_ += absl::EqualsIgnoreCase(field, "true") ||
                 absl::EqualsIgnoreCase(field, "false");
  } else if (ReadNumber(field, layout_->decimal, number) == nullptr) {
    ++numbers_;
    whole_ = false;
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

absl::StatusOr<ColumnType> ColumnTyper::TypeFor(
    const SqlColumnUses& uses) const {
  using enum ColumnType;
  const ColumnType own = info().type;
  if (values_ == 0 && own != kCategory) return own;
  if (!is_text_ && numbers_ == values_) {
    const bool as_written = (uses.pattern || uses.cast_to_text) && !whole_;
    return uses.number ? kNumber : as_written ? kText : own;
  }
  if (uses.cast_to_text && !uses.number) return own;
  const bool as_truth = uses.number || (uses.condition && !uses.pattern);
  if (!is_text_ && truths_ == values_ && as_truth) return kBoolean;
  const char* const problem =
      own == kBoolean && uses.string
          ? "is true or false, so use it as a condition"
      : own == kCategory && as_truth
          ? "has labels, so compare it with a label instead of a code"
      : own == kDate && uses.number ? "has dates, so calculate with julianday()"
      : own != kText                ? nullptr
      : !is_text_ && 2 * (numbers_ + dates_ + unclear_dates_) > values_
          ? "mixes numbers or dates with text, or has ambiguous dates, so it "
            "needs replace= or dates="
      : uses.number ? "has text, but is used as a number"
                    : nullptr;
  if (problem == nullptr) return own;
  return absl::InvalidArgumentError(problem);
}

}  // namespace parley

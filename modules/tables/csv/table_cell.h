// A typed value of a table. This is the one place that decides what a field's
// text means; all users of a table take these values.
#ifndef PARLEY_MODULES_TABLES_CSV_TABLE_CELL_H_
#define PARLEY_MODULES_TABLES_CSV_TABLE_CELL_H_

#include <cmath>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "common/base/text_mark.h"
#include "common/data/csv/csv_number.h"

namespace parley {

// It borrows the field from which it was read.
class TableCell {
 public:
  enum class Kind : uint8_t { kMissing, kNumber, kBoolean, kDate, kText };

  TableCell() = default;  // A missing value.

  // The default form is that of run files and of stored categories.
  static TableCell Read(absl::string_view field, FieldForm form = {}) {
    TableCell cell(field, form.decimal);
    const bool has_point = form.decimal == Decimal::kPoint ||
                           form.decimal == Decimal::kPerhapsPoint;
    if (has_point && ParseShortNumber(field, cell.number_) &&
        !(form.may_have_codes && field[0] == '0')) {
      cell.content_ = Kind::kNumber;
    } else {
      cell.Classify(form);
    }
    return cell;
  }

  // Returns a text without looking at what it could stand for.
  static TableCell Text(absl::string_view text) {
    TableCell cell(text, Decimal::kPoint);
    cell.content_ = Kind::kText;
    cell.is_literal_ = IsMarkedText(text);
    return cell;
  }

  Kind kind() const { return is_literal_ ? Kind::kText : content_; }
  bool missing() const { return content_ == Kind::kMissing; }

  // Returns whether it is a text only because its source or its column says so,
  // as the postcode 0420 is. A run may still ask for its content().
  bool is_literal() const { return is_literal_; }
  Kind content() const { return content_; }
  // Each returns a copy for which is_literal() is `is_literal`, or in which
  // None and nil are words or else missing values.
  TableCell WithLiteral(bool is_literal) const;
  TableCell WithNone(bool is_word) const {
    if (!is_none_) return *this;
    TableCell cell = *this;
    cell.content_ = is_word ? Kind::kText : Kind::kMissing;
    return cell;
  }
  bool is_none() const { return is_none_; }

  // Sets `x` to the number, or to 1 or 0 for a boolean. Returns null, or an
  // error such as "is not a number".
  template <typename T>
  const char* ToNumber(T& x) const {
    if (content_ != Kind::kNumber && content_ != Kind::kBoolean)
      return WhyNoNumber();
    x = static_cast<T>(number_);
    return std::isfinite(x) ? nullptr : "is out of range";
  }
  // Like ToNumber, but a date is its days since 1970 in UTC.
  const char* ToQuantity(double& x) const;
  // Returns the value of true, false, yes or no.
  std::optional<bool> truth() const {
    if (content_ != Kind::kBoolean) return std::nullopt;
    return number_ == 1;
  }
  // Also takes PostgreSQL's t and f. Use it only where no category can stand.
  std::optional<bool> sql_truth() const {
    return field_ == "t" || field_ == "f" ? field_ == "t" : truth();
  }
  // A text may be a date that is incomplete or ambiguous.
  DateKind date_kind() const { return date_kind_; }
  // Requires that the content is a date.
  Timestamp timestamp() const { return {number_, has_time_, zone_}; }
  // Returns whether it is a text that no option would make a number or a date.
  bool IsWord() const;

  // Returns the name of its category if numbers match as written (codes.h).
  std::string Category() const;
  // The same if they match by value: 1, 01, 1.0 and 1,0 all yield "1".
  std::string CategoryByValue() const;
  // Returns whether it is a number whose value determines its Category(). This
  // is much faster than comparing the two, but may miss such a number.
  bool IsPlainNumber() const;

  // Returns the value as the table writes it, for people and for exports.
  absl::string_view text() const { return Unmarked(field_); }
  // The same with any text mark, to identify a person or to copy the value.
  absl::string_view field() const { return field_; }

 private:
  TableCell(absl::string_view field, Decimal decimal)
      : field_(field), decimal_(decimal) {}

  void Classify(FieldForm form);
  const char* WhyNoNumber() const;

  absl::string_view field_;
  double number_ = 0;  // For a date, Timestamp::days.
  std::optional<int16_t> zone_;
  Decimal decimal_ = Decimal::kPoint;
  DateKind date_kind_ = DateKind::kNone;
  Kind content_ = Kind::kMissing;
  bool is_literal_ = false, is_none_ = false, has_time_ = false;
};

// A row of a table. It reads a field only when that is asked for, so the
// columns that a run does not use cost no time. It borrows its arguments.
class TableRow {
 public:
  TableRow() = default;
  // `forms` has an entry for each column. Trailing fields may be absent.
  TableRow(absl::Span<const absl::string_view> fields,
           absl::Span<const FieldForm> forms)
      : fields_(fields), forms_(forms) {}

  TableCell operator[](size_t column) const {
    return column < fields_.size()
               ? TableCell::Read(fields_[column], forms_[column])
               : TableCell();
  }
  // These are faster than the same methods of the cell.
  absl::string_view field(size_t column) const {
    return column < fields_.size() ? fields_[column] : "";
  }
  bool missing(size_t column) const {
    return IsMissing(field(column), forms_[column].keeps_none);
  }

 private:
  absl::Span<const absl::string_view> fields_;
  absl::Span<const FieldForm> forms_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CSV_TABLE_CELL_H_

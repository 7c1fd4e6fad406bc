#include "modules/tables/sources/column_types.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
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

std::string DeclaredTypeOf(const CsvOptions& csv, const std::string& column) {
  std::string last;
  for (const auto& [name, type] : csv.types) {
    if (NameKey(name) == NameKey(column)) last = type;
  }
  return last;
}

SqlColumn::SqlColumn(const CsvLayout& layout, size_t column)
    : has_decimal_comma_(layout.decimal == Decimal::kComma) {
  if (column < layout.declared.size()) declared_ = layout.declared[column];
  declared_.name = layout.names[column];
  is_text_ = declared_.type == ColumnType::kCategory;
}

void SqlColumn::Add(const TableCell& cell) {
  if (is_text_ || cell.missing()) return;
  typer_.Add(cell);
  const absl::string_view field = cell.field();
  letters_ += field.size() == 1 && absl::ascii_islower(field[0]);
  if (cell.content() == TableCell::Kind::kNumber) {
    AddNumber(cell);
  } else if (cell.date_kind() == DateKind::kDate) {
    const Timestamp time = cell.timestamp();
    has_time_ |= time.has_time;
    if (time.zone) zones_.insert(*time.zone);
    plain_ &= field.size() >= 10 && field[4] == '-' && field[7] == '-' &&
              !time.zone && absl::ascii_isdigit(field.back());
  } else if (cell.date_kind() != DateKind::kNone) {
    ++unclear_dates_;
  } else if (cell.sql_truth()) {
    t_ += field == "t";
    f_ += field == "f";
    truths_ += !cell.is_literal() && field.size() > 3;
  } else {
    is_text_ = field.size() > 1 && absl::ascii_isalpha(field[0]) &&
               absl::ascii_isdigit(field[1]);
  }
}

void SqlColumn::AddNumber(const TableCell& cell) {
  const absl::string_view field = cell.field();
  double number = 0;
  cell.ToNumber(number);
  largest_ = std::max(largest_, std::abs(number));
  const bool is_padded =
      field.size() > 1 && field[0] == '0' && absl::ascii_isdigit(field[1]);
  if (int64_t whole = 0;
      !is_padded && field[0] != '+' && absl::SimpleAtoi(field, &whole))
    return;
  whole_ = false;
  has_fraction_ |= number != std::floor(number);
  is_long_ |= std::round(number * 1e4) / 1e4 != number;
  plain_ &= !has_decimal_comma_ &&
            field.find_first_not_of("0123456789.-+e") == field.npos;
  // As a number, it would lose its leading zeros or its last digits.
  has_codes_ |= cell.is_literal() || is_padded ||
                std::ranges::all_of(field, absl::ascii_isdigit);
}

std::vector<SqlColumn> SqlColumnsOf(const CsvLayout& layout) {
  std::vector<SqlColumn> columns;
  columns.reserve(layout.features.size());
  for (const size_t column : layout.features)
    columns.emplace_back(layout, column);
  return columns;
}

ColumnInfo SqlColumn::info() const {
  ColumnInfo info = declared_;
  if (typer_.values() > 0) info.type = typer_.type();
  return info;
}

absl::StatusOr<std::string> SqlColumn::DuckDbType(
    const std::string& declared) const {
  using enum TableCell::Kind;
  const int64_t values = typer_.values();
  const bool numbers = !is_text_ && typer_.count(kNumber) == values,
             dates = !is_text_ && typer_.count(kDate) == values,
             booleans = !is_text_ && truths_ + t_ + f_ == values;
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
  if (values == 0) return "";
  if (numbers) return has_codes_ ? "text" : whole_ ? integer : number;
  if (dates) return has_time_ ? "timestamp" : "date";
  if (booleans) return f_ == values ? "letter" : "boolean";
  const bool may_mix =
      declared_.type != ColumnType::kText || typer_.count(kNumber) == 0;
  const int64_t quantities =
      typer_.count(kNumber) + typer_.count(kDate) + unclear_dates_;
  return may_mix && 2 * quantities > values ? "mixed" : "text";
}

}  // namespace parley

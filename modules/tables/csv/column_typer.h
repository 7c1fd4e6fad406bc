// Decides the type of a column. `parley data`, a site's offer, the survey,
// descriptions and SQL all take it from here.
#ifndef PARLEY_MODULES_TABLES_CSV_COLUMN_TYPER_H_
#define PARLEY_MODULES_TABLES_CSV_COLUMN_TYPER_H_

#include <array>
#include <cstdint>

#include "modules/tables/csv/table_cell.h"
#include "modules/tables/csv/typed_csv.h"

namespace parley {

// Counts the kinds of a column's values. Thread-compatible.
class ColumnTyper {
 public:
  using Kind = TableCell::Kind;

  void Add(const TableCell& cell) {
    ++contents_[static_cast<size_t>(cell.content())];
    texts_ += cell.kind() == Kind::kText;
    values_ += !cell.missing();
  }

  // Returns the number of cells with this TableCell::content().
  int64_t count(Kind content) const {
    return contents_[static_cast<size_t>(content)];
  }
  int64_t values() const { return values_; }  // Those that are not missing.
  int64_t texts() const { return texts_; }    // With literal ones.
  // Returns how many values a model can take as numbers.
  int64_t quantities() const { return values_ - texts_; }

  // One text makes the column text. Dates and booleans among numbers count as
  // numbers. The type of a column without values is unknown.
  ColumnType type() const {
    if (values_ == 0) return ColumnType::kUnknown;
    if (texts_ > 0) return ColumnType::kText;
    if (count(Kind::kBoolean) == values_) return ColumnType::kBoolean;
    return count(Kind::kDate) == values_ ? ColumnType::kDate
                                         : ColumnType::kNumber;
  }

 private:
  std::array<int64_t, static_cast<size_t>(Kind::kText) + 1> contents_ = {};
  int64_t values_ = 0, texts_ = 0;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CSV_COLUMN_TYPER_H_

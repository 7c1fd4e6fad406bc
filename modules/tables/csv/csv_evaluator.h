// Evaluates a row filter and derived columns on the rows of a CSV file.
#ifndef PARLEY_MODULES_TABLES_CSV_CSV_EVALUATOR_H_
#define PARLEY_MODULES_TABLES_CSV_CSV_EVALUATOR_H_

#include <cstddef>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/container/node_hash_map.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "modules/tables/csv/csv_layout.h"
#include "modules/tables/csv/table_cell.h"
#include "modules/tables/expressions/expression.h"

namespace parley {

// Returns InvalidArgument if the expression has a text that a CSV field would
// take for a missing value, such as "n/a". See CsvOptions::keeps_none.
absl::Status CheckCsvTexts(const Expression& expression,
                           bool keeps_none = false);

// Returns the file's column if it is declared as a category, and `x` is that
// column, perhaps through derived columns, factor(x) or relevel.
std::optional<size_t> LabelledSource(const Expression& x,
                                     const CsvLayout& layout);

// Returns the value of strata() for the rows with this label.
double StratumKey(absl::string_view label);

// A value that does not fit its operation, such as text in a sum, is an error
// only if the result depends on it. With options.lenient, it is a missing
// value. Thread-compatible.
class CsvEvaluator {
 public:
  CsvEvaluator(const CsvLayout& layout, const CsvOptions& options);

  // Whether fold() needs a key that identifies each row. Set it before Keeps.
  bool needs_row_key() const { return needs_row_key_; }
  void set_row_key(uint64_t key) { row_key_ = key; }

  // Starts a row, and returns whether the filter keeps it. `row` must stay
  // valid for Derive. Errors name the column and the value.
  absl::StatusOr<bool> Keeps(const TableRow& row);
  // Writes the row's derived columns, which are valid until the next row.
  absl::Status Derive(absl::Span<absl::string_view> derived);
  // Returns the row's label (FitRequest.strata) in the derived column at
  // `index`, which must be a call of strata(). It leaves out site().
  std::string StratumLabel(size_t index);

  // Returns warnings about the rows so far: for each text that seems
  // misspelled, and if times of day may be unexpected. Returns InvalidArgument
  // if the rows have a text only in another spelling.
  absl::StatusOr<std::vector<std::string>> Warnings() const;

 private:
  struct Value {
    enum Kind { kNumber, kDate, kText, kField, kMissing, kBad };
    Kind kind = kMissing;
    double number = 0;
    TableCell cell = {};         // The field or the text that it comes from.
    absl::string_view key = {};  // Of a text; for kBad, what is wrong.
    std::optional<size_t> column = {};  // If `cell` is a field.
    // These apply to a date, whose `number` is Timestamp::days.
    bool has_time = false;
    std::optional<int> zone = {};

    Timestamp timestamp() const { return {number, has_time, zone}; }
  };
  struct ComparedColumn {
    std::set<std::string> texts;  // Those that it is compared with, as keys.
    absl::node_hash_map<std::string, std::string> keys;  // By field.
  };

  void Prepare(Expression& expression, bool in_filter);
  Value Evaluate(const Expression& x);
  Value Sum(const Expression& x);
  Value Extreme(const Expression& x);
  Value Logic(const Expression& x);
  Value Match(const Expression& x);
  Value Cut(const Expression& x);
  Value Stratum(const Expression& x);
  std::string LabelLine(const Value& value);
  Value Fold(const Expression& x);
  Value Predict(const Expression& x);
  Value StartsWith(const Value& a, const Value& prefix) const;
  Value Equal(Value a, Value b);
  Value AsDate(const Expression& x);

  // Conversions, which pass on missing and bad values.
  Value Quantity(Value value) const;
  static Value Dated(Value value, const Timestamp& timestamp);
  // Puts the date `b` on the clock of the date `a`, if both are dates.
  Value Aligned(const Value& a, Value b) const;
  // Like Aligned, but makes a whole date equal to every time of that day.
  Value Comparable(const Value& a, Value b);
  Value Number(const Expression& x);
  Value Truth(const Expression& x);
  absl::string_view KeyOf(const Value& value);
  Value Bad(Value value, absl::string_view what) const;
  Value Mismatch(const Value& a, const Value& b) const;
  absl::Status Error(absl::string_view where, const Value& bad) const;
  // Returns the value as a field, which may be kept in `buffer`.
  absl::string_view Write(const Value& value, bool logical,
                          std::string& buffer) const;

  std::vector<std::string> names_;
  FieldForm form_;               // Of computed values.
  std::vector<bool> has_words_;  // Whether None is a word in the column.
  bool lenient_;
  bool needs_row_key_ = false;
  uint64_t row_key_ = 0;
  absl::Status status_;  // An error that depends on no row, even if lenient.
  std::optional<Expression> filter_;
  std::vector<DerivedColumn> derived_;
  std::vector<bool> in_filter_;   // Whether the filter needs the column.
  std::vector<bool> as_numbers_;  // Whether TRUE and FALSE are written 1 and 0.
  std::map<size_t, ComparedColumn> compared_;
  // The columns whose time of day has entered a difference without a unit, and
  // those whose time of day was ignored in a comparison with a whole date.
  std::set<size_t> subtracted_times_, compared_times_;

  TableRow row_;
  std::vector<Value> values_;
  std::vector<std::string> written_;
  std::deque<std::string> uncached_keys_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CSV_CSV_EVALUATOR_H_

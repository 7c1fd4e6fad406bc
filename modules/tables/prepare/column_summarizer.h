// Computes the statistics of one column that a client reports in the survey.
#ifndef PARLEY_MODULES_TABLES_PREPARE_COLUMN_SUMMARIZER_H_
#define PARLEY_MODULES_TABLES_PREPARE_COLUMN_SUMMARIZER_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <queue>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/measures/exact_sum.h"
#include "modules/tables/csv/column_typer.h"
#include "modules/tables/prepare/quantiles.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/summary.pb.h"

namespace parley {

// Returns the category of a reported value.
const std::string& TextOf(const v1::TextCount& value, bool as_written);

// Sets `x` to a number or date, applying log1p if `log` is set. Returns null on
// success, or else a static description of the error.
const char* ReadPrepared(const TableCell& cell, bool log, double& x);

// Not thread-safe.
class ColumnSummarizer {
 public:
  // The maximum numbers of distinct values that are reported (most frequent
  // first) and that are counted.
  static constexpr size_t kMaxReported = 2000;
  static constexpr size_t kMostTexts = 100'000;

  // `as` specifies the preparation, and `min_rows` is Prepare.min_rows.
  ColumnSummarizer(v1::PrepareColumn as, int64_t min_rows);

  // Returns the number that it has summed, 0 for a text, or NaN if the value is
  // missing.
  double Add(const TableCell& given);

  ColumnType type() const { return typer_.type(); }

  // Returns the first non-numeric value, if any. It must not leave the site.
  const std::string& first_text() const { return first_text_; }

  // Returns InvalidArgument if a value cannot be prepared as `as` specifies.
  absl::StatusOr<v1::ColumnSummary> Finish() &&;

 private:
  void AddNumber(double x);
  void CountValue(const TableCell& cell);
  void CountCategory(const TableCell& cell, int64_t rows);
  void ReportTexts(v1::ColumnSummary* summary) const;

  const v1::PrepareColumn as_;
  const int64_t min_rows_;
  const bool quantiles_wanted_;
  bool texts_wanted_;

  ColumnTyper typer_;
  ExactSum sum_, square_sum_;
  // The min_rows_ lowest and the min_rows_ highest values.
  std::priority_queue<double> low_;
  std::priority_queue<double, std::vector<double>, std::greater<>> high_;
  Quantiles quantiles_;
  struct Value {
    std::string text;  // The CategoryByValue of its first row.
    int64_t rows = 0;
  };
  absl::flat_hash_map<std::string, Value> texts_;  // By category.
  // The rows of plain numbers, whose categories are slow to spell and are
  // seldom reported. Finish adds them to `texts_`.
  absl::flat_hash_map<double, int64_t> plain_numbers_;
  bool marked_ = false;         // Whether a field is marked as text.
  bool decomposed_ = false;     // A text was not in Unicode's form NFC.
  int64_t texts_left_out_ = 0;  // rows
  std::string wrong_;
  std::string first_text_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_COLUMN_SUMMARIZER_H_

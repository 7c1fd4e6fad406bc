// What a client finds out about a column of its own, to tell before a run.
#ifndef PARLEY_COMMON_PREPARE_COLUMN_SUMMARIZER_H_
#define PARLEY_COMMON_PREPARE_COLUMN_SUMMARIZER_H_

#include <cstdint>
#include <functional>
#include <queue>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/data/csv_number.h"
#include "common/measures/exact_sum.h"
#include "common/prepare/quantiles.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/summary.pb.h"

namespace parley {

// A field of a CSV file as a text: the same one for 1, 1.0 and 1,0.
std::string FieldText(absl::string_view field, FieldForm form);

// A field that is a number, after PrepareNumber.log; what is wrong with it, or
// null.
const char* ReadPrepared(absl::string_view field, FieldForm form, bool log,
                         double& x);

// Not thread-safe.
class ColumnSummarizer {
 public:
  // So many texts of a column are told, the most frequent ones, and so many are
  // looked at.
  static constexpr size_t kMostTold = 2000;
  static constexpr size_t kMostTexts = 100'000;

  // `as` says how the column is to be prepared, `min_rows` is Prepare's.
  ColumnSummarizer(v1::PrepareColumn as, int64_t min_rows);

  void Add(absl::string_view field, FieldForm form);

  // The first value that is not a number, for the site's own eyes; or empty.
  const std::string& first_text() const { return first_text_; }

  // InvalidArgument: a value that cannot be prepared as `as` says.
  absl::StatusOr<v1::ColumnSummary> Finish() &&;

 private:
  void AddNumber(double x);
  void AddText(absl::string_view field, FieldForm form);
  void TellTexts(v1::ColumnSummary* summary) const;

  const v1::PrepareColumn as_;
  const int64_t min_rows_;
  const bool quantiles_wanted_;
  bool texts_wanted_;

  int64_t numbers_ = 0, others_ = 0, missing_ = 0;
  ExactSum sum_, square_sum_;
  // The lowest numbers, so many as may not be told apart, and the highest ones.
  std::priority_queue<double> low_;
  std::priority_queue<double, std::vector<double>, std::greater<>> high_;
  Quantiles quantiles_;
  absl::flat_hash_map<std::string, int64_t> texts_;
  int64_t texts_left_out_ = 0;  // rows
  std::string wrong_;
  std::string first_text_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_PREPARE_COLUMN_SUMMARIZER_H_

// Computes the statistics of a table's features and of its response.
#ifndef PARLEY_MODULES_TABLES_SURVEY_TABLE_SUMMARIZER_H_
#define PARLEY_MODULES_TABLES_SURVEY_TABLE_SUMMARIZER_H_

#include <cmath>
#include <cstddef>
#include <deque>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "modules/tables/csv/csv_layout.h"
#include "modules/tables/prepare/column_summarizer.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/summary.pb.h"

namespace parley {

// Returns a preparation that takes every column as the table has it.
v1::Prepare AutomaticPreparation(int64_t min_rows);

// Thread-compatible.
class TableSummarizer {
 public:
  struct Options {
    // The names of layout.features, if they are not spelled as in the file.
    std::vector<std::string> names = {};
    std::vector<size_t> response = {};  // As from ResponseColumns.
    bool keeps_values = false;
    // Whether a feature counts as missing if it numbers the rows, or has dates
    // other than of birth. New rows lie beyond the range of such a column.
    bool skips_sequences = false;
  };
  struct Column {
    size_t place;  // In a row.
    ColumnSummarizer summarizer;
    // With keeps_values, the result of ColumnSummarizer::Add for each row.
    std::vector<double> values = {};
    // The last value while all are whole numbers that rise, and then NaN.
    double counter = -INFINITY;
    double first_counter = 0;
    int64_t dates = 0;
  };

  // It skips the features that `prepare` does not use.
  TableSummarizer(const CsvLayout& layout, const v1::Prepare& prepare,
                  const Options& options);

  void Add(const TableRow& row);
  // Call it once. It sets `rows`, and `column` and `response` in the order of
  // the two methods below. Fails like ColumnSummarizer::Finish.
  absl::StatusOr<v1::DataSummary> Finish();

  int64_t rows() const { return rows_; }
  std::deque<Column>& features() { return features_; }
  std::deque<Column>& response() { return response_; }

 private:
  const bool keeps_values_;
  const bool skips_sequences_;
  std::deque<Column> features_, response_;
  int64_t rows_ = 0;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SURVEY_TABLE_SUMMARIZER_H_

// Reads the rows of a CSV file that hold data.
#ifndef PARLEY_MODULES_TABLES_CSV_DATA_RECORDS_H_
#define PARLEY_MODULES_TABLES_CSV_DATA_RECORDS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/status/statusor.h"
#include "common/base/warning.h"
#include "modules/tables/csv/csv_layout.h"
#include "modules/tables/csv/csv_records.h"
#include "modules/tables/csv/totals_finder.h"

namespace parley {

// Skips the header and what is above it, empty rows, repeated headers and rows
// of totals. Thread-compatible.
class DataRecords {
 public:
  // Fails like CsvRecords::Open.
  static absl::StatusOr<DataRecords> Open(const CsvOptions& options,
                                          const CsvLayout& layout);

  // Advances to the next row of data, or returns false at the end. Returns
  // InvalidArgument if a row is malformed, has the wrong number of fields, or
  // may be either data or totals.
  absl::StatusOr<bool> Next();
  const CsvRecords& current() const { return records_; }

  // Returns a warning for each kind of row that has been left out.
  Warnings LeftOut() const;

 private:
  DataRecords(const CsvOptions& options, const CsvLayout& layout,
              CsvRecords records);

  // Advances `records` to the next row that is data or totals.
  absl::StatusOr<bool> NextFilled(CsvRecords& records, int64_t& headers) const;
  absl::StatusOr<bool> IsTotals();
  absl::Status AddSkippedRows();
  absl::StatusOr<bool> IsNearEnd();
  absl::Status CheckEnd() const;
  absl::Status MayBeTotals(int64_t line) const;

  std::string path_;
  TableLocation location_;
  char separator_;
  int64_t header_line_;
  std::vector<std::string> header_;
  absl::flat_hash_set<std::string> header_names_;
  size_t fewest_fields_, most_fields_;
  std::optional<bool> has_totals_;  // The option `totals`.
  bool is_lenient_;
  bool predicts_;  // The rows may be matched with results by their position.

  CsvRecords records_;
  int64_t rows_ = 0, headers_ = 0, totals_rows_ = 0;
  int64_t first_line_ = 0;
  mutable int64_t empty_rows_ =
      0;  // Those with separators, since the last data.
  mutable int64_t skipped_rows_ = 0;  // Those that data has followed.

  TotalsFinder totals_;
  int64_t summed_line_ = 0;  // `totals_` has the rows up to this line.
  bool has_unsummed_rows_ = false;
  std::optional<CsvRecords> second_reader_;  // For those rows.
  std::optional<int64_t> all_rows_;          // Counted only if needed.
  int64_t doubtful_row_ = 0, doubtful_line_ = 0;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CSV_DATA_RECORDS_H_

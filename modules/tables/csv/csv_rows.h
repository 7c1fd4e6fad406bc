// Reads a table as rows of typed values. It applies the site's renames and
// replacements, and then the run's row filter and derived columns.
#ifndef PARLEY_MODULES_TABLES_CSV_CSV_ROWS_H_
#define PARLEY_MODULES_TABLES_CSV_CSV_ROWS_H_

#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "modules/tables/csv/csv.h"
#include "modules/tables/csv/csv_edits.h"
#include "modules/tables/csv/csv_evaluator.h"
#include "modules/tables/csv/csv_layout.h"
#include "modules/tables/csv/data_records.h"
#include "modules/tables/csv/table_cell.h"
#include "modules/tables/csv/table_snapshot.h"

namespace parley {

// Thread-compatible.
class CsvRows {
 public:
  // Fails like FindCsvLayout and CsvEdits::Create.
  static absl::StatusOr<CsvRows> Open(const CsvOptions& options);

  // Makes Next ignore TableSnapshot::LeaveOut.
  void KeepLeftOutRows() { left_out_ = nullptr; }

  const CsvLayout& layout() const { return layout_; }
  std::vector<std::string> FeatureColumns() const;

  // Advances to the next data row that passes the filter and is complete, or
  // returns false at the end. Passes on the errors of DataRecords and
  // CsvEvaluator.
  absl::StatusOr<bool> Next();
  // Returns the values of layout().names, which are valid until the next call
  // of Next().
  TableRow row() const {
    return {copies_ ? replaced_ : written(), layout_.forms};
  }
  // As that of CsvEvaluator, for one of layout().names.
  std::string StratumLabel(size_t column) {
    return evaluator_->StratumLabel(column - layout_.file_columns);
  }
  // Counts the rows up to the current one.
  const RowCounts& counts() const { return counts_; }
  // Returns the file's own fields, to copy the row or to hash it.
  const std::vector<absl::string_view>& written() const {
    return records_.current().fields();
  }
  // Returns a warning for each replace or scale option that has changed no row,
  // for each text in an expression that seems misspelled, and for the rows
  // that are no data.
  Warnings UnusedEdits() const;
  int64_t line() const { return records_.current().line(); }
  // See LineReader.
  double share() const { return records_.current().share(); }
  // Returns InvalidArgument with the message "path:line: what".
  absl::Status Error(absl::string_view what) const {
    return records_.current().Error(what);
  }

 private:
  CsvRows(const CsvOptions& options, CsvLayout layout, DataRecords records,
          CsvEdits edits);

  absl::StatusOr<bool> NextOffered();
  void EditCells();
  bool IsComplete();
  bool SuitsTraining();
  bool SuitsAsTarget(absl::string_view& field);

  CsvLayout layout_;
  DataRecords records_;
  CsvEdits edits_;
  std::optional<CsvEvaluator> evaluator_;
  std::function<uint64_t(const CsvRows&)> fold_key_;            // May be null.
  std::function<bool(const CsvRows&)> left_out_;                // May be null.
  std::shared_ptr<const TableSnapshot::CellEdits> cell_edits_;  // May be null.
  std::optional<CsvLeniency> lenient_;
  CsvOptions::Outcome outcome_;
  bool copies_;  // Whether the fields are in `replaced_`.
  std::vector<absl::string_view> replaced_;
  std::string class_number_;
  RowCounts counts_;
  std::vector<std::string> warnings_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CSV_CSV_ROWS_H_

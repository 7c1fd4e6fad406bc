// Reads a CSV file's data rows, applying column renames and value replacements.
#ifndef PARLEY_COMMON_DATA_CSV_ROWS_H_
#define PARLEY_COMMON_DATA_CSV_ROWS_H_

#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/data/csv.h"
#include "common/data/csv_edits.h"
#include "common/data/csv_layout.h"
#include "common/data/csv_records.h"

namespace parley {

// Thread-compatible.
class CsvRows {
 public:
  // Fails like FindCsvLayout and CsvEdits::Create.
  static absl::StatusOr<CsvRows> Open(const CsvOptions& options);

  const CsvLayout& layout() const { return layout_; }
  std::vector<std::string> FeatureColumns() const;

  // Advances to the next data row that has a non-empty field, or returns false
  // at the end. Returns InvalidArgument if the row has malformed quotes or the
  // wrong number of fields.
  absl::StatusOr<bool> Next();
  // Returns one field per layout().names, after replacements. Trailing unnamed
  // columns may be absent. Valid until the next call of Next().
  const std::vector<absl::string_view>& fields() const {
    return edits_.empty() ? records_.fields() : replaced_;
  }
  // Returns whether a feature or the duration of the row is missing.
  bool LacksFeature() const;
  // Returns the fields before replacements.
  const std::vector<absl::string_view>& written() const {
    return records_.fields();
  }
  // Returns a warning for each replace or scale option that has changed no row.
  std::vector<std::string> UnusedEdits() const { return edits_.Unused(); }
  int64_t line() const { return records_.line(); }
  double share() const { return records_.share(); }  // See LineReader.
  // Returns InvalidArgument with the message "path:line: what".
  absl::Status Error(absl::string_view what) const {
    return records_.Error(what);
  }

 private:
  CsvRows(CsvLayout layout, CsvRecords records, CsvEdits edits)
      : layout_(std::move(layout)),
        records_(std::move(records)),
        edits_(std::move(edits)) {}

  CsvLayout layout_;
  CsvRecords records_;
  CsvEdits edits_;
  std::vector<absl::string_view> replaced_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_CSV_ROWS_H_

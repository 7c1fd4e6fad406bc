// The rows of a CSV file, in the words of the run that it is for.
#ifndef PARLEY_COMMON_DATA_CSV_ROWS_H_
#define PARLEY_COMMON_DATA_CSV_ROWS_H_

#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/data/csv.h"
#include "common/data/csv_layout.h"
#include "common/data/csv_records.h"

namespace parley {

// Thread-compatible.
class CsvRows {
 public:
  // Errors as FindCsvLayout; InvalidArgument also: CsvOptions::replaced names a
  // column that is not there.
  static absl::StatusOr<CsvRows> Open(const CsvOptions& options);

  const CsvLayout& layout() const { return layout_; }
  std::vector<std::string> FeatureColumns() const;

  // Goes to the next row, over what is above the header, and over rows whose
  // fields are all empty; false after the last. InvalidArgument: its quotes are
  // wrong, or it has too many fields or too few.
  absl::StatusOr<bool> Next();
  // As many as layout().names, but that unnamed last ones may be missing; with
  // what is replaced. Valid until the next call of Next().
  const std::vector<absl::string_view>& fields() const {
    return replacements_.empty() ? records_.fields() : replaced_;
  }
  // Whether the row has a missing value in a feature's column.
  bool LacksFeature() const;
  // As they stand in the file.
  const std::vector<absl::string_view>& written() const {
    return records_.fields();
  }
  int64_t line() const { return records_.line(); }
  double share() const { return records_.share(); }  // as LineReader
  // InvalidArgument "path:line: what".
  absl::Status Error(absl::string_view what) const {
    return records_.Error(what);
  }

 private:
  // By column: what a site calls otherwise.
  using Replacements =
      std::vector<std::unordered_map<std::string, std::string>>;

  CsvRows(CsvLayout layout, CsvRecords records)
      : layout_(std::move(layout)), records_(std::move(records)) {}
  void Replace();

  CsvLayout layout_;
  CsvRecords records_;
  Replacements replacements_;
  std::vector<absl::string_view> replaced_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_CSV_ROWS_H_

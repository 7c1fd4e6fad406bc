// Summarizes the columns of a CSV file for `parley data`.
#ifndef PARLEY_MODULES_TABLES_CLI_DATA_PROFILE_H_
#define PARLEY_MODULES_TABLES_CLI_DATA_PROFILE_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "modules/tables/csv/csv.h"
#include "modules/tables/csv/typed_csv.h"
#include "parley/v1/summary.pb.h"

namespace parley {

struct DataProfile {
  CsvOptions source;
  std::vector<std::string> notes;  // the detected format, and warnings
  int64_t rows = 0;
  int64_t lacking_targets = 0;  // further rows, unless source.skip_missing
  std::vector<v1::ColumnSummary> columns;  // in order, without the target
  std::vector<ColumnType> types;           // One for each of `columns`.
  // `real` is true for a continuous target. Otherwise `labels` has the row
  // count of each class, most frequent first, or is empty if there is no
  // target.
  bool real = false;
  std::vector<v1::TextCount> labels;
  bool text_labels = false;
  // These describe the target if it is numeric.
  bool whole = false;
  double mean = 0, variance = 0, low = 0, high = 0;
};

// Reads the whole file. `source.target` may be empty. Fails as LoadCsv does.
absl::StatusOr<DataProfile> ProfileCsv(CsvOptions source);

// Returns the profile as a table whose lines begin with "#".
std::string TableOf(const DataProfile& profile);

// Returns the signs of bad data in and between the files, as lines that begin
// with "#".
std::string WarningsOf(const std::vector<DataProfile>& profiles);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CLI_DATA_PROFILE_H_

// Summarizes the columns of a CSV file for `parley data`.
#ifndef PARLEY_TOOLS_CLI_DATA_PROFILE_H_
#define PARLEY_TOOLS_CLI_DATA_PROFILE_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/data/csv.h"
#include "parley/v1/summary.pb.h"

namespace parley {

struct DataProfile {
  CsvOptions source;
  std::string word;                // the file as a --data argument
  std::vector<std::string> notes;  // the detected format, and warnings
  int64_t rows = 0;
  std::vector<v1::ColumnSummary> columns;  // in order, without the target
  // `real` is true for a continuous target. Otherwise `labels` has the row
  // count of each class, most frequent first, or is empty if there is no
  // target.
  bool real = false;
  std::vector<v1::TextCount> labels;
  double mean = 0, deviation = 0;  // of a real target
};

// Reads the whole file. `source.target` may be empty. Fails as LoadCsv does.
absl::StatusOr<DataProfile> ProfileCsv(CsvOptions source);

// Returns the profile as a table whose lines begin with "#".
std::string TableOf(const DataProfile& profile);

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_DATA_PROFILE_H_

// What a CSV file holds, for people: a table of its columns.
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
  std::string word;                // that --data takes
  std::vector<std::string> notes;  // what was recognised about the file
  int64_t rows = 0;
  std::vector<v1::ColumnSummary> columns;  // without the target, in its order
  // Of the target, where there is one: its labels and their rows, the most
  // frequent ones first, unless it is a real number.
  bool real = false;
  std::vector<v1::TextCount> labels;
  double mean = 0, deviation = 0;  // of a real target
};

// Reads the whole file; `source.target` may be empty. Errors as LoadCsv.
absl::StatusOr<DataProfile> ProfileCsv(CsvOptions source);

// Lines that begin with "# ": what is in the file.
std::string TableOf(const DataProfile& profile);

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_DATA_PROFILE_H_

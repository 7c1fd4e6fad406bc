// Samples the first rows of a CSV file and finds the header among them.
#ifndef PARLEY_MODULES_TABLES_CSV_CSV_SAMPLE_H_
#define PARLEY_MODULES_TABLES_CSV_CSV_SAMPLE_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/data/csv/csv_options.h"
#include "modules/tables/csv/typed_csv.h"

namespace parley {

struct CsvRow {
  int64_t line;
  std::vector<std::string> fields;
};

struct CsvSample {
  char separator;
  std::vector<CsvRow> rows = {};

  absl::Status wrong = {};  // The parse error that ended the sample, if any.
  std::vector<ColumnInfo> declared = {};
  std::vector<std::string> notes = {};
};

// Reads up to 1,000 rows, but fewer of a wide table. Passes on InputFile's
// errors.
absl::StatusOr<CsvSample> ReadCsvSample(const std::string& path, char separator,
                                        const TableLocation& table = {});

// Returns the index of the header row that contains `column`, or rows.size() if
// there is none. The match is case-sensitive if `exactly` is true.
size_t FindCsvHeader(const std::vector<CsvRow>& rows, const std::string& column,
                     bool exactly);

// Returns the index of the first row with about the most non-empty fields.
size_t GuessCsvHeader(const std::vector<CsvRow>& rows);

// A row looks like data if it has a number wherever the next row does. It is
// kPerhaps if those are distinct integers, such as years used as column names.
enum class CsvRowSeems { kNames, kPerhaps, kData };
CsvRowSeems LookAtCsvRow(const std::vector<CsvRow>& rows, size_t at);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CSV_CSV_SAMPLE_H_

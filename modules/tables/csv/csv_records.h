// Splits a CSV file into rows of text fields. A row may span several lines.
#ifndef PARLEY_MODULES_TABLES_CSV_CSV_RECORDS_H_
#define PARLEY_MODULES_TABLES_CSV_CSV_RECORDS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/data/csv/csv_options.h"
#include "common/data/input/line_reader.h"
#include "modules/tables/csv/typed_csv.h"

namespace parley {

// Thread-compatible.
class CsvRecords {
 public:
  // Also opens the other formats of OpenTableFile, whose separator is a comma.
  static absl::StatusOr<CsvRecords> Open(const std::string& path,
                                         char separator,
                                         const TableLocation& table = {});

  // Advances to the next non-blank row, or returns false at the end. Returns
  // InvalidArgument for malformed quotes or text, after which the next call
  // continues with the following row. Passes on LineReader's errors.
  absl::StatusOr<bool> Next();
  // Valid until the next call of Next().
  const std::vector<absl::string_view>& fields() const { return fields_; }
  int64_t line() const { return line_; }  // The row's first line.
  // What the file declares (typed_csv.h), after the first Next(). Those lines
  // are not rows, and have no line numbers.
  const std::vector<ColumnInfo>& declared() const { return declared_; }
  const std::vector<std::string>& notes() const { return notes_; }
  bool has_invalid_text() const { return has_invalid_text_; }
  double share() const { return lines_.share(); }  // See LineReader.

  // Returns InvalidArgument with the message "path:line: what".
  absl::Status Error(absl::string_view what) const;
  // Returns InvalidArgument with the message "path: what".
  absl::Status FileError(absl::string_view what) const;

 private:
  CsvRecords(std::string path, char separator, LineReader lines)
      : path_(std::move(path)),
        separator_(separator),
        lines_(std::move(lines)) {}

  absl::StatusOr<bool> NextRecord();
  absl::StatusOr<bool> NextLine();

  std::string path_;
  char separator_;
  LineReader lines_;
  int64_t line_ = 0;
  int64_t first_line_ = 0;  // Those above it are skipped, except in typed CSV.
  std::vector<ColumnInfo> declared_;
  std::vector<std::string> notes_;
  int64_t declaration_lines_ = 0;
  bool has_invalid_text_ = false;
  std::vector<absl::string_view> fields_;
  std::vector<std::string> unquoted_;  // Backs fields_ if the row has quotes.
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CSV_CSV_RECORDS_H_

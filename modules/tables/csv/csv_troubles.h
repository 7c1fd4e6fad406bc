// Collects a CSV file's non-numeric and missing feature values, so that one
// error can name all affected columns.
#ifndef PARLEY_MODULES_TABLES_CSV_CSV_TROUBLES_H_
#define PARLEY_MODULES_TABLES_CSV_CSV_TROUBLES_H_

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"

namespace parley {

class CsvTroubles {
 public:
  explicit CsvTroubles(std::string path) : path_(std::move(path)) {}

  // `wrong` describes the problem, or is null if the value is missing.
  void Add(int64_t line, absl::string_view column, absl::string_view value,
           const char* wrong);
  bool any() const { return !columns_.empty(); }
  // Returns whether so many values are bad that reading can stop.
  bool enough() const { return values_ > kMostValues; }

  // Returns OK if nothing was added. Otherwise returns InvalidArgument with the
  // first bad value and its line, the other affected columns, and the fixes.
  absl::Status ToStatus() const;

 private:
  static constexpr int64_t kMostValues = 10'000;

  struct Column {
    int64_t line;  // All fields describe the column's first bad value.
    std::string name;
    std::string value;
    const char* wrong;
  };

  std::string path_;
  int64_t values_ = 0;
  std::vector<Column> columns_;  // In order of discovery.
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CSV_CSV_TROUBLES_H_

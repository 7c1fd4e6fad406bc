// Notices a row of totals, which would otherwise count as a person.
#ifndef PARLEY_MODULES_TABLES_CSV_TOTALS_FINDER_H_
#define PARLEY_MODULES_TABLES_CSV_TOTALS_FINDER_H_

#include <cstdint>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "common/data/csv/csv_number.h"

namespace parley {

// Thread-compatible.
class TotalsFinder {
 public:
  void Add(absl::Span<const absl::string_view> fields, Decimal decimal);
  // Requires that all rows have been added.
  bool found() const;

 private:
  // Later rows are compared only with the mean of these, and only if they stand
  // out.
  static constexpr int64_t kSummedRows = 2000;

  struct Sum {
    size_t column;
    double total = 0, first = 0;
    int64_t terms = 0;
    size_t longest = 0;  // Of its fields.
  };

  bool IsTotal(double x, double sum, int64_t terms) const;

  std::vector<Sum> sums_;  // Of some columns that have no negative number.
  int64_t rows_ = 0, labelled_ = 0;
  bool has_subtotal_ = false;
  int64_t matching_row_ = 0;  // The last one with the sum of the rows above it.
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CSV_TOTALS_FINDER_H_

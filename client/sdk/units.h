// The units that row-level differential privacy protects: rows or persons.
#ifndef PARLEY_CLIENT_SDK_UNITS_H_
#define PARLEY_CLIENT_SDK_UNITS_H_

#include <cstdint>
#include <vector>

#include "absl/types/span.h"
#include "common/privacy/crypto.h"

namespace parley {

// The rows of a data set, grouped into units. Immutable.
class Units {
 public:
  // `persons` has one entry for each row. If it is empty, each row is a unit.
  Units(int64_t rows, absl::Span<const uint64_t> persons);

  int64_t size() const { return std::ssize(begin_) - 1; }
  absl::Span<const int64_t> RowsOf(int64_t unit) const;

  // Draws a Poisson batch: each unit is in it independently, with the
  // probability `rate` rounded down to a multiple of 2^-64. The batch is in a
  // random order, on which kClippedFraction relies.
  std::vector<int64_t> Sample(double rate, KeyStream& random) const;

 private:
  std::vector<int64_t> rows_;   // Ordered by unit.
  std::vector<int64_t> begin_;  // Of each unit in `rows_`, and the end.
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SDK_UNITS_H_

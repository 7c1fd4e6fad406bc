// Lets a coordinator that sees only sums notice that a site has another unit.
// The sums show roughly how large the sites' means are, but not whose they are.
#ifndef PARLEY_MODULES_TABLES_PREPARE_POOLED_SIZES_H_
#define PARLEY_MODULES_TABLES_PREPARE_POOLED_SIZES_H_

#include <array>
#include <cstdint>
#include <string>

#include "common/base/warning.h"

namespace parley {

// The sites with a size, those of them whose values vary little, the sum of the
// sizes, and the sum of their squares. A size is 4 log2(mean) + 400, rounded.
using SizeSums = std::array<int64_t, 4>;

// Returns a site's share. It is zero for a column whose mean says little about
// its unit, such as a skewed or centred one.
SizeSums SizeOfMeasurement(double count, double sum, double squares);

// Returns no warning if the sites' sizes are close.
Warnings CheckSizes(const std::string& column, const SizeSums& sums);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_POOLED_SIZES_H_

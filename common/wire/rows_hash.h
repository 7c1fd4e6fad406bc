// The hash that ties a series of secure sums to a site's rows.
#ifndef PARLEY_COMMON_WIRE_ROWS_HASH_H_
#define PARLEY_COMMON_WIRE_ROWS_HASH_H_

#include <cstdint>
#include <string>

#include "common/wire/checksum.h"

namespace parley {

// append(i, bytes) appends the values of row i. The order of the rows does not
// matter, as it does not to their exact sums. Clients store this hash.
template <typename Append>
uint64_t HashOfRows(int64_t rows, Append append) {
  uint64_t sum = 0;
  std::string bytes;
  for (int64_t i = 0; i < rows; ++i) {
    bytes.clear();
    append(i, bytes);
    sum += Checksum(bytes);
  }
  return sum;
}

}  // namespace parley

#endif  // PARLEY_COMMON_WIRE_ROWS_HASH_H_

// Training data that a custom client program supplies in memory.
#ifndef PARLEY_CLIENT_SDK_ROWS_IN_MEMORY_H_
#define PARLEY_CLIENT_SDK_ROWS_IN_MEMORY_H_

#include <cstdint>
#include <vector>

namespace parley {

struct RowsInMemory {
  int64_t features = 0;
  std::vector<float> values;   // rows × features, row by row
  std::vector<float> targets;  // one per row: a value or a class index
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SDK_ROWS_IN_MEMORY_H_

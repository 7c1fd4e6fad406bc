// The shapes that a source gives its rows, before they are flattened.
#ifndef PARLEY_COMMON_DATA_ROW_SHAPES_H_
#define PARLEY_COMMON_DATA_ROW_SHAPES_H_

#include <cstdint>
#include <string>
#include <vector>

namespace parley {

struct RowShape {
  std::string name;
  std::vector<int64_t> extents;  // Without the dimension of the rows.
  bool integers = false;         // Whether an input array has an integer type.
};

struct RowShapes {
  std::vector<RowShape> inputs;  // In the order of the features.
  RowShape targets = {};
};

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_ROW_SHAPES_H_

// Reads the rows of a dense or sparse batch in the same way.
#ifndef PARLEY_MODULES_TREES_MODEL_DENSE_ROWS_H_
#define PARLEY_MODULES_TREES_MODEL_DENSE_ROWS_H_

#include <cstdint>
#include <vector>

#include "common/model/batch.h"

namespace parley {

// Calls visit(row, features) for each row. The features that a sparse row
// leaves out are 0; only NaN stands for a missing value.
template <typename Visit>
void ForEachDenseRow(const Batch<float>& batch, const Visit& visit) {
  std::vector<float> dense(batch.sparse() ? batch.features : 0);
  for (int64_t row = 0; row < batch.rows; ++row) {
    if (!batch.sparse()) {
      visit(row, batch.dense + row * batch.features);
      continue;
    }
    const int64_t begin = batch.row_begin[row];
    const int64_t end = batch.row_begin[row + 1];
    for (int64_t i = begin; i < end; ++i) {
      dense[batch.column[i]] = batch.value[i];
    }
    visit(row, dense.data());
    for (int64_t i = begin; i < end; ++i) dense[batch.column[i]] = 0;
  }
}

}  // namespace parley

#endif  // PARLEY_MODULES_TREES_MODEL_DENSE_ROWS_H_

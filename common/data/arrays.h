// Loads arrays saved by NumPy or PyTorch: a .npz or .safetensors file, a folder
// of .npy files, or a folder of .npz or .safetensors shards, whose rows are
// concatenated in name order.
#ifndef PARLEY_COMMON_DATA_ARRAYS_H_
#define PARLEY_COMMON_DATA_ARRAYS_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/data/dataset.h"
#include "common/data/images/image_shape.h"
#include "common/data/row_filter.h"
#include "common/data/row_shapes.h"
#include "common/data/targets.h"

namespace parley {

struct ArraysOptions {
  std::string path;
  // The target array. If it has several values per row, the first is the target
  // and the others are appended to the features.
  std::string target = "y";
  // The feature arrays, concatenated per row. If empty, all other arrays in
  // name order. A single name matches a file's only feature array.
  std::vector<std::string> inputs = {};
};

// Loads the values without scaling. Returns InvalidArgument if there are no
// such files, an array is missing or the arrays differ in length, and
// ResourceExhausted if the data is too large. Passes on file errors.
template <typename T>
absl::StatusOr<Examples<T>> LoadArrays(const ArraysOptions& options,
                                       RowFilter filter = RowFilter());
absl::StatusOr<SourceTargets> LoadArraysTargets(const ArraysOptions& options);

// Reads only the arrays' headers.
absl::StatusOr<RowShapes> ArraysRowShapes(const ArraysOptions& options);

// Returns nullopt unless the only input is rows × [channels ×] height × width.
absl::StatusOr<std::optional<ImageShape>> ArraysImageShape(
    const ArraysOptions& options);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_ARRAYS_H_

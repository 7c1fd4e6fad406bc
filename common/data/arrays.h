// Arrays as NumPy and PyTorch save them: a .npz or .safetensors file, a folder
// of .npy files, or one of several .npz or .safetensors files whose rows follow
// each other in the order of their names.
#ifndef PARLEY_COMMON_DATA_ARRAYS_H_
#define PARLEY_COMMON_DATA_ARRAYS_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/data/dataset.h"
#include "common/data/image_shape.h"
#include "common/data/row_filter.h"
#include "common/data/row_shapes.h"
#include "common/data/targets.h"

namespace parley {

struct ArraysOptions {
  std::string path;
  // The array with the targets. Of several in a row the first is the target,
  // the others follow the features.
  std::string target = "y";
  // The features, side by side; empty: all others, in the order of their names.
  // A single one may have another name.
  std::vector<std::string> inputs = {};
};

// Numbers are taken as they are. InvalidArgument: no such files; an array that
// is missing; arrays of different lengths. ResourceExhausted: too large. Others
// as the files' readers.
template <typename T>
absl::StatusOr<Examples<T>> LoadArrays(const ArraysOptions& options,
                                       RowFilter filter = RowFilter());
absl::StatusOr<SourceTargets> LoadArraysTargets(const ArraysOptions& options);

// Reads only the arrays' headers.
absl::StatusOr<RowShapes> ArraysRowShapes(const ArraysOptions& options);

// Of a single array of images: rows × height × width, or with channels before.
absl::StatusOr<std::optional<ImageShape>> ArraysImageShape(
    const ArraysOptions& options);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_ARRAYS_H_

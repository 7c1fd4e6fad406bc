#include "common/files/tensor_file.h"

#include <algorithm>
#include <vector>

#include "common/base/status_macros.h"

namespace parley {
namespace {

constexpr int64_t kMaxElements = int64_t{1} << 40;
constexpr int64_t kBlock = 8192;  // elements

}  // namespace

absl::StatusOr<int64_t> ElementsOf(const std::vector<int64_t>& shape) {
  int64_t elements = 1;
  // An extent of 0 must not hide absurd others.
  int64_t without_zeros = 1;
  for (const int64_t extent : shape) {
    if (extent < 0) {
      return absl::InvalidArgumentError("has a negative dimension");
    }
    if (extent > kMaxElements / without_zeros) {
      return absl::InvalidArgumentError("has more than 2^40 elements");
    }
    elements *= extent;
    without_zeros *= std::max<int64_t>(extent, 1);
  }
  return elements;
}

absl::Status ReadConverted(
    const NumberType& from, DType to, int64_t elements, char* out,
    absl::FunctionRef<absl::Status(char* out, uint64_t bytes)> read) {
  if (from.name == Name(to)) return read(out, elements * from.size);
  std::vector<char> block(std::min(elements, kBlock) * from.size);
  while (elements > 0) {
    const int64_t n = std::min(elements, kBlock);
    PARLEY_RETURN_IF_ERROR(read(block.data(), n * from.size));
    if (to == DType::kFloat32) {
      from.to_float(block.data(), n, reinterpret_cast<float*>(out));
    } else {
      from.to_double(block.data(), n, reinterpret_cast<double*>(out));
    }
    out += n * SizeOf(to);
    elements -= n;
  }
  return absl::OkStatus();
}

absl::Status ReadRowsConverted(
    const FileTensor& tensor, DType to, TensorFile::TakeRow take,
    absl::FunctionRef<absl::Status(char* out, uint64_t bytes)> read) {
  if (tensor.elements == 0) return absl::OkStatus();
  const int64_t rows = tensor.shape.empty() ? 1 : tensor.shape[0];
  const int64_t elements = tensor.elements / rows;
  std::vector<char> row(elements * SizeOf(to));
  for (int64_t i = 0; i < rows; ++i) {
    PARLEY_RETURN_IF_ERROR(
        ReadConverted(*tensor.type, to, elements, row.data(), read));
    PARLEY_RETURN_IF_ERROR(take(row.data()));
  }
  return absl::OkStatus();
}

}  // namespace parley

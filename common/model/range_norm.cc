#include "common/model/range_norm.h"

#include <algorithm>
#include <cmath>

#include "common/kernels/kernels.h"

namespace parley {
namespace {

template <typename T>
double SquaredNormIn(const T* values, const std::vector<ElementRange>& ranges) {
  // Short blocks keep the rounding errors of float32 small.
  constexpr int64_t kBlock = 4096;
  double sum = 0;
  for (const auto& [begin, end] : ranges) {
    for (int64_t at = begin; at < end; at += kBlock) {
      sum += KernelsFor<T>().dot(std::min(kBlock, end - at), values + at,
                                 values + at);
    }
  }
  return sum;
}

}  // namespace

double NormIn(const ParameterVector& values,
              const std::vector<ElementRange>& ranges) {
  const double norm =
      std::sqrt(values.dtype() == DType::kFloat32
                    ? SquaredNormIn(values.As<float>().data(), ranges)
                    : SquaredNormIn(values.As<double>().data(), ranges));
  // The squares of finite numbers can overflow.
  return std::min(norm, 1e150);
}

}  // namespace parley

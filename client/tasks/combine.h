// Linear combinations of vectors, for the corrections of a client's drift.
#ifndef PARLEY_CLIENT_TASKS_COMBINE_H_
#define PARLEY_CLIENT_TASKS_COMBINE_H_

#include "common/model/parameters.h"

namespace parley {

// Sets out = a·x + b·y on the first out.elements() elements.
inline void Combine(double a, const ParameterVector& x, double b,
                    const ParameterVector& y, ParameterVector& out) {
  const auto combine = [&]<typename T>(absl::Span<T> result) {
    const absl::Span<const T> xs = x.As<T>();
    const absl::Span<const T> ys = y.As<T>();
    for (size_t i = 0; i < result.size(); ++i) {
      result[i] = static_cast<T>(a * xs[i] + b * ys[i]);
    }
  };
  out.dtype() == DType::kFloat32 ? combine(out.As<float>())
                                 : combine(out.As<double>());
}

}  // namespace parley

#endif  // PARLEY_CLIENT_TASKS_COMBINE_H_

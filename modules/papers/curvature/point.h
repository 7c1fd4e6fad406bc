// Parameters, gradients and directions. They are doubles whatever the run's
// precision, because the measurements are small differences between them.
#ifndef PARLEY_MODULES_PAPERS_CURVATURE_POINT_H_
#define PARLEY_MODULES_PAPERS_CURVATURE_POINT_H_

#include <cmath>
#include <iterator>
#include <vector>

#include "common/kernels/kernels.h"

namespace parley {

using Point = std::vector<double>;

inline double InnerProduct(const Point& a, const Point& b) {
  return KernelsFor<double>().dot(std::ssize(a), a.data(), b.data());
}
inline double LengthOf(const Point& a) { return std::sqrt(InnerProduct(a, a)); }
inline double DistanceBetween(const Point& a, const Point& b) {
  return std::sqrt(KernelsFor<double>()
                       .compare(std::ssize(a), 1, a.data(), 1, b.data())
                       .squared_distance);
}
// y += factor·x
inline void AddMultiple(double factor, const Point& x, Point* y) {
  KernelsFor<double>().axpy(std::ssize(x), factor, x.data(), y->data());
}

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_CURVATURE_POINT_H_

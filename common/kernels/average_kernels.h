// The passes over a model in an exact average. Each does several
// operations at once, because memory bandwidth limits them. The results have
// the same bits on every CPU. T is float or double; arrays must not overlap.
#ifndef PARLEY_COMMON_KERNELS_AVERAGE_KERNELS_H_
#define PARLEY_COMMON_KERNELS_AVERAGE_KERNELS_H_

#include <cstdint>

namespace parley {

// Sums over the elements, in double.
struct ChangeSums {
  double change = 0;
  double result = 0;
  double squared_result = 0;
};

// Computes change = y − x and y = x + change, which may round y. Returns
// Σ change.
template <typename T>
double ReapplyChange(int64_t n, const T* x, T* y);

// Sets total = 0 + parts[0] + … + parts[count − 1], added from left to right.
template <typename T>
void AddParts(int64_t n, const T* const* parts, int count, T* total);

// Replaces `total` with change = weight·total − x, where the product is rounded
// first, and sets result = x + change. Adds to `sums`.
template <typename T>
void MoveToMean(int64_t n, T weight, const T* x, T* total, T* result,
                ChangeSums* sums);

}  // namespace parley

#endif  // PARLEY_COMMON_KERNELS_AVERAGE_KERNELS_H_

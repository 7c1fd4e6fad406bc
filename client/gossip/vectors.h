// Arithmetic on whole parameter vectors. All of one call have the same dtype
// and, unless said, length. Weights are rounded to the dtype first.
#ifndef PARLEY_CLIENT_GOSSIP_VECTORS_H_
#define PARLEY_CLIENT_GOSSIP_VECTORS_H_

#include <cstdint>
#include <memory>

#include "absl/types/span.h"
#include "common/kernels/average_kernels.h"
#include "common/kernels/kernels.h"
#include "common/model/parameters.h"

namespace parley {

// The number of elements that stay in the cache between several operations.
inline constexpr int64_t kCachedElements = 4096;

// Whether nobody else holds the numbers, so that they may be written to: what
// others did with them has happened before.
template <typename T>
bool HeldAlone(const std::shared_ptr<T>& numbers) {
  if (numbers.use_count() != 1) return false;
  // The count alone orders nothing between threads; to give a reference back
  // does, after all those that were given back before.
  std::shared_ptr<T>(numbers).reset();
  return true;
}

void SetZero(ParameterVector* y);
// y = x; y may be longer or shorter: the first elements of both.
void CopyInto(const ParameterVector& x, ParameterVector* y);
void AddScaled(double w, const ParameterVector& x, ParameterVector* y);
// y += w·(a − b): exactly the negative of what it is with a and b exchanged.
void AddDifference(double w, const ParameterVector& a, const ParameterVector& b,
                   ParameterVector* y);
// y = w·x, and y = (a + b) + c.
void ScaleInto(double w, const ParameterVector& x, ParameterVector* y);
void AddUp(const ParameterVector& a, const ParameterVector& b,
           const ParameterVector& c, ParameterVector* y);
void ScaleBy(double w, ParameterVector* y);
// y = a + b, in one pass.
void SumInto(const ParameterVector& a, const ParameterVector& b,
             ParameterVector* y);
// y = w·y − x, with w·y rounded first. Returns Σ y, from the same pass.
double ScaleAndSubtract(double w, const ParameterVector& x, ParameterVector* y);
// y −= w·x with w·x rounded first: 0 where y is that. Returns whether all of y
// was finite before.
bool SubtractRounded(double w, const ParameterVector& x, ParameterVector* y);

// These apply the functions of average_kernels.h to whole vectors.
double ReapplyChange(const ParameterVector& x, ParameterVector* y);
struct MeanSummary {
  ChangeSums sums;
  uint64_t hash = 0;  // ParameterVector::Hash of the result
};
MeanSummary MoveToMean(double w, const ParameterVector& x,
                       ParameterVector* total, ParameterVector* result,
                       ParameterVector* copy);
// Sets the elements begin..end−1 of `total` to the sum of those of `own` and of
// the equally long ranges of `others` that begin at `offsets`.
void AddParts(const ParameterVector& own, int64_t begin, int64_t end,
              const ParameterVector& others, absl::Span<const int64_t> offsets,
              ParameterVector* total);

// The elements begin..end−1 of `x`, and those of `y` from to_begin on.
void AddRange(const ParameterVector& x, int64_t begin, int64_t end,
              ParameterVector* y, int64_t to_begin);
void CopyRange(const ParameterVector& x, int64_t begin, int64_t end,
               ParameterVector* y, int64_t to_begin);
void ScaleRange(double w, ElementRange range, ParameterVector* y);

// In double, in one pass.
Comparison Compare(double v, const ParameterVector& a, double w,
                   const ParameterVector& b);
double SumOf(const ParameterVector& x);  // in double

}  // namespace parley

#endif  // PARLEY_CLIENT_GOSSIP_VECTORS_H_

// Converts weighted updates to integers whose sum cannot overflow. The scale of
// each round follows the magnitudes that the clients had in the one before.
#ifndef PARLEY_COMMON_PRIVACY_FIXED_POINT_H_
#define PARLEY_COMMON_PRIVACY_FIXED_POINT_H_

#include <cstdint>
#include <vector>

#include "absl/types/span.h"
#include "common/model/parameters.h"
#include "parley/v1/privacy.pb.h"

namespace parley {

// Divides a payload into groups of numbers that have a scale of their own.
struct SumLayout {
  static constexpr int kUnsummed = -1;  // The group that is sent as zeros.
  struct Range {
    int64_t begin, end;
    int group;
  };

  DType dtype = DType::kFloat32;
  int64_t elements = 0;
  int groups = 1;
  std::vector<Range> ranges;  // They cover the payload in ascending order.
};

// Returns the finest scale on which `clients` numbers up to 2^limit add up.
v1::SumScale ScaleFor(int32_t limit, int32_t clients, DType dtype);
// Returns whether ToIntegers can use the scale.
bool IsValidScale(const v1::SumScale& scale, DType dtype);

// Returns the largest magnitude in a group of finite numbers.
double LargestIn(const SumLayout& layout, int group,
                 const ParameterVector& payload);

// Returns counts that are all 0 but for a 1 at the exponent of weight·largest.
// With a scale, they cover only the exponents near its limit.
std::vector<int64_t> CountExponent(double weight, double largest,
                                   const v1::SumScale* scale);
// Returns the next limit, given the sum of all clients' counts.
int32_t NextLimit(absl::Span<const int64_t> counts, const v1::SumScale* scale);
// Returns whether the counts of a sum without scales are all within `limit`.
bool IsWithinLimit(absl::Span<const int64_t> counts, int32_t limit);

// Replaces a group's numbers x by the integers nearest to weight·x / 2^step,
// with ties to even. If one would exceed the limit, it scales them all down and
// returns false.
bool ToIntegers(const SumLayout& layout, int group, const v1::SumScale& scale,
                double weight, double largest, ParameterVector& payload);

// A running variance can be 10¹⁰ times its neighbour in the same tensor, which
// is more than 32 bits can span. So what ToIntegers rounds away from a model's
// buffers is added as further numbers, in units of 2^(step − kRemainderBits).
inline constexpr int kRemainderBits = 40;
// Returns those numbers for group 1, or none if it is too large for a message.
std::vector<int64_t> RemaindersOf(const SumLayout& layout,
                                  const v1::SumScale& scale, double weight,
                                  const ParameterVector& payload);

// Sets out[i] to `factor` times the signed integer at begin + i.
void FromIntegers(const ParameterVector& sum, int64_t begin, double factor,
                  absl::Span<double> out);

}  // namespace parley

#endif  // PARLEY_COMMON_PRIVACY_FIXED_POINT_H_

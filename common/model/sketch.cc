#include "common/model/sketch.h"

#include <bit>

namespace parley {
namespace {

// SplitMix64 (Steele, Lea and Flood 2014): the i-th number of its stream.
uint64_t Draw(uint64_t seed, uint64_t i) {
  uint64_t z = seed + (i + 1) * 0x9e3779b97f4a7c15;
  z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9;
  z = (z ^ (z >> 27)) * 0x94d049bb133111eb;
  return z ^ (z >> 31);
}

template <typename T>
void Add(absl::Span<const T> x, ElementRange range, uint64_t seed,
         std::vector<double>* out) {
  const auto numbers = static_cast<uint64_t>(out->size());
  double* const sums = out->data();
  for (int64_t i = range.begin; i < range.end; ++i) {
    const uint64_t draw = Draw(seed, i);
    const uint64_t place = ((draw >> 32) * numbers) >> 32;
    // A branch on the random sign would be mispredicted half of the time.
    const auto bits = std::bit_cast<uint64_t>(static_cast<double>(x[i]));
    sums[place] += std::bit_cast<double>(bits ^ (~draw << 63));
  }
}

}  // namespace

std::vector<double> SketchOf(const ParameterVector& x,
                             const std::vector<ElementRange>& ranges,
                             uint64_t seed, int numbers) {
  std::vector<double> sketch(numbers);
  for (const ElementRange range : ranges) {
    if (x.dtype() == DType::kFloat32) {
      Add(x.As<float>(), range, seed, &sketch);
    } else {
      Add(x.As<double>(), range, seed, &sketch);
    }
  }
  return sketch;
}

}  // namespace parley

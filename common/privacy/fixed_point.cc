#include "common/privacy/fixed_point.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>
#include <limits>

#include "common/kernels/wide_vectors.h"

namespace parley {
namespace {

// The numbers may grow by 2^kHeadroom from one round to the next.
constexpr int32_t kHeadroom = 4;
// Within these limits, weight / 2^step is a finite double.
constexpr int32_t kMaxLimit = 880;
constexpr int32_t kExponentWindow = 64;
// The compiler vectorizes loops of this fixed length.
constexpr int64_t kLanes = 32;

int32_t BitsOf(DType dtype) { return static_cast<int32_t>(8 * SizeOf(dtype)); }

int32_t FirstExponent(const v1::SumScale* scale) {
  return scale == nullptr ? -kMaxLimit
                          : scale->limit() - kHeadroom - kExponentWindow / 2;
}

// Returns the least e with x <= 2^e, for x > 0.
int32_t CeilLog2(double x) {
  if (std::isinf(x)) return 1024;
  int exponent = 0;
  return std::frexp(x, &exponent) == 0.5 ? exponent - 1 : exponent;
}

// Finite magnitudes have the same order as their bits.
template <typename T, typename Bits>
double LargestOf(const T* x, int64_t n) {
  constexpr Bits kMagnitude = std::numeric_limits<Bits>::max();
  Bits lanes[kLanes] = {};
  int64_t i = 0;
  for (; i + kLanes <= n; i += kLanes) {
    for (int64_t k = 0; k < kLanes; ++k) {
      lanes[k] = std::max(lanes[k], std::bit_cast<Bits>(x[i + k]) & kMagnitude);
    }
  }
  for (; i < n; ++i) {
    lanes[0] = std::max(lanes[0], std::bit_cast<Bits>(x[i]) & kMagnitude);
  }
  return std::bit_cast<T>(*std::max_element(lanes, lanes + kLanes));
}

void RoundInPlace(double factor, float* x, int64_t n) {
  // Adding this rounds to an integer, and leaves it in the lowest bits.
  constexpr double kShift = 0x1.8p52;
  const auto round = [factor](float value) {
    return static_cast<uint32_t>(
        std::bit_cast<uint64_t>(factor * value + kShift));
  };
  uint32_t words[kLanes];
  int64_t i = 0;
  for (; i + kLanes <= n; i += kLanes) {
    for (int64_t k = 0; k < kLanes; ++k) words[k] = round(x[i + k]);
    std::memcpy(x + i, words, sizeof words);
  }
  for (; i < n; ++i) {
    words[0] = round(x[i]);
    std::memcpy(x + i, words, sizeof *words);
  }
}

void RoundInPlace(double factor, double* x, int64_t n) {
  for (int64_t i = 0; i < n; ++i) {
    const int64_t word = std::llrint(factor * x[i]);
    std::memcpy(x + i, &word, sizeof word);
  }
}

template <typename Integer>
void ScaleIntegers(const char* words, double factor, absl::Span<double> out) {
  for (size_t i = 0; i < out.size(); ++i) {
    Integer word = 0;
    std::memcpy(&word, words + i * sizeof word, sizeof word);
    out[i] = factor * static_cast<double>(word);
  }
}

}  // namespace

v1::SumScale ScaleFor(int32_t limit, int32_t clients, DType dtype) {
  v1::SumScale scale;
  scale.set_limit(std::clamp(limit, -kMaxLimit, kMaxLimit));
  scale.set_step(scale.limit() + CeilLog2(clients + 1.0) - (BitsOf(dtype) - 1));
  return scale;
}

bool IsValidScale(const v1::SumScale& scale, DType dtype) {
  return scale.limit() >= -kMaxLimit && scale.limit() <= kMaxLimit &&
         scale.step() <= scale.limit() &&
         scale.step() >= scale.limit() - (BitsOf(dtype) - 2);
}

double LargestIn(const SumLayout& layout, int group,
                 const ParameterVector& payload) {
  double largest = 0;
  for (const auto& [begin, end, its_group] : layout.ranges) {
    if (its_group != group) continue;
    const int64_t n = end - begin;
    if (layout.dtype == DType::kFloat32) {
      const float* const x = payload.As<float>().data() + begin;
      const auto loop = [=] { return LargestOf<float, int32_t>(x, n); };
      largest = std::max(largest, WithWideVectors(loop));
    } else {
      const double* const x = payload.As<double>().data() + begin;
      largest = std::max(largest, LargestOf<double, int64_t>(x, n));
    }
  }
  return largest;
}

std::vector<int64_t> CountExponent(double weight, double largest,
                                   const v1::SumScale* scale) {
  const int32_t size = scale == nullptr ? 2 * kMaxLimit : kExponentWindow;
  std::vector<int64_t> counts(size);
  if (weight * largest > 0) {
    const int32_t place = CeilLog2(weight * largest) - FirstExponent(scale);
    counts[std::clamp(place, 0, size - 1)] = 1;
  }
  return counts;
}

int32_t NextLimit(absl::Span<const int64_t> counts, const v1::SumScale* scale) {
  for (auto place = static_cast<int32_t>(counts.size()); place-- > 0;) {
    if (counts[place] != 0) return FirstExponent(scale) + place + kHeadroom;
  }
  return scale == nullptr ? 0 : scale->limit();  // All numbers were 0.
}

bool IsWithinLimit(absl::Span<const int64_t> counts, int32_t limit) {
  const size_t above = std::max(0, limit - FirstExponent(nullptr) + 1);
  return std::ranges::all_of(counts.subspan(std::min(above, counts.size())),
                             [](int64_t count) { return count == 0; });
}

bool ToIntegers(const SumLayout& layout, int group, const v1::SumScale& scale,
                double weight, double largest, ParameterVector& payload) {
  const double limit = std::ldexp(1.0, scale.limit());
  const bool fits = weight * largest <= limit;
  const double factor =
      std::ldexp(fits ? weight : limit / largest, -scale.step());
  for (const auto& [begin, end, its_group] : layout.ranges) {
    if (its_group != group) continue;
    if (layout.dtype == DType::kFloat32) {
      float* const x = payload.As<float>().data() + begin;
      const int64_t n = end - begin;
      WithWideVectors([=] { RoundInPlace(factor, x, n); });
    } else {
      RoundInPlace(factor, payload.As<double>().data() + begin, end - begin);
    }
  }
  return fits;
}

std::vector<int64_t> RemaindersOf(const SumLayout& layout,
                                  const v1::SumScale& scale, double weight,
                                  const ParameterVector& payload) {
  constexpr size_t kMaxRemainders = 1 << 18;
  std::vector<int64_t> remainders;
  if (layout.dtype != DType::kFloat32) return remainders;
  const double factor = std::ldexp(weight, -scale.step());
  const absl::Span<const float> values = payload.As<float>();
  for (const SumLayout::Range& range : layout.ranges) {
    if (range.group != 1) continue;
    if (remainders.size() + (range.end - range.begin) > kMaxRemainders)
      return {};
    for (int64_t i = range.begin; i < range.end; ++i) {
      const double exact = factor * values[i];
      const double rest =
          std::isfinite(exact) ? exact - std::nearbyint(exact) : 0;
      remainders.push_back(std::llround(std::ldexp(rest, kRemainderBits)));
    }
  }
  return remainders;
}

void FromIntegers(const ParameterVector& sum, int64_t begin, double factor,
                  absl::Span<double> out) {
  const char* const words = sum.data() + begin * SizeOf(sum.dtype());
  sum.dtype() == DType::kFloat32 ? ScaleIntegers<int32_t>(words, factor, out)
                                 : ScaleIntegers<int64_t>(words, factor, out);
}

}  // namespace parley

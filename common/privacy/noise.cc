#include "common/privacy/noise.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>
#include <limits>
#include <type_traits>

#include "common/base/log.h"
#include "common/privacy/discrete_gaussian.h"

namespace parley {
namespace {

// No client's integer is meant to be larger, so that a double holds a scaled
// number within 2^-10 of a step.
constexpr double kMaxInteger = 0x1p43;
// Noise exceeds so many deviations with a probability below 1e-32. The integers
// then wrap around, which costs no privacy.
constexpr double kNoiseRoom = 12;

double ShareMultiplier(const GaussianMechanism& mechanism) {
  PARLEY_CHECK(mechanism.clip_norm > 0 && mechanism.noise_multiplier >= 0 &&
               mechanism.sharing.sharers >= 1 &&
               mechanism.sharing.clients >= 1);
  return mechanism.noise_multiplier / std::sqrt(mechanism.sharing.sharers);
}

// Returns the deviation of a discrete Gaussian that is as private as a
// continuous one. Continuous noise that is rounded by a discrete Gaussian of
// variance 16 is a discrete Gaussian with the sum of the variances, within a
// factor of 1 + 1e-100 (Peikert 2010, Theorem 3.1), and rounding costs no
// privacy. The same holds for a sum of shares (Kairouz et al. 2021, Theorem
// 11).
double DiscreteDeviation(double continuous) {
  return std::floor(std::sqrt(continuous * continuous + 16)) + 1;
}

// Projects a number on the box and rounds it. The projection moves no two sums
// further apart.
int64_t ToGrid(double number, const NoiseGrid& grid) {
  constexpr double kRounder = 0x1.8p52;  // Its last place is 1.
  const double scaled = std::isfinite(number) ? number * grid.steps_in_one : 0;
  const double boxed = std::min(std::max(scaled, -grid.box), grid.box);
  return std::bit_cast<int64_t>(boxed + kRounder) -
         std::bit_cast<int64_t>(kRounder);
}

template <typename T>
double NoiseInPlace(const GaussianMechanism& mechanism, KeyStream& random,
                    absl::Span<T> sum) {
  using Word = std::conditional_t<sizeof(T) == 4, uint32_t, uint64_t>;
  const NoiseGrid grid = ChooseGrid(mechanism, std::ssize(sum), 8 * sizeof(T));
  DiscreteGaussian noise(grid.deviation, random);
  for (T& number : sum) {
    const auto word = static_cast<Word>(ToGrid(number, grid) + noise.Next());
    std::memcpy(&number, &word, sizeof word);
  }
  return 1 / grid.steps_in_one;
}

}  // namespace

// Only operations that IEEE 754 rounds correctly are used, so that every CPU
// chooses the same grid.
NoiseGrid ChooseGrid(const GaussianMechanism& mechanism, int64_t elements,
                     int bits) {
  const double multiplier = ShareMultiplier(mechanism);
  const double limit = std::floor(std::min(
      (std::ldexp(1, bits - 1) - 1) / mechanism.sharing.clients, kMaxInteger));
  // Each of two neighbouring sums moves by up to half a step in every element.
  const double rounding = 1.01 * std::sqrt(static_cast<double>(elements));
  // Returns the steps in clip_norm if the box holds so many planned sums.
  const auto steps_for = [&](double sums) {
    return (limit - kNoiseRoom * (multiplier * rounding + 6)) /
           (sums * std::max(mechanism.planned_units, 1.0) +
            kNoiseRoom * multiplier);
  };
  // The box shrinks from four planned sums to one before the rounding may add
  // more than 0.5 % to the noise.
  const double steps = std::min(
      std::max(steps_for(4), std::min(200 * rounding, steps_for(1))), 0x1p32);
  const auto per_unit = [](double value) {
    return std::min(value, std::numeric_limits<double>::max());
  };
  if (!(steps > 0)) {
    // The noise for the rounding alone does not fit. Only noise is sent.
    const double deviation = std::max(std::floor(limit / kNoiseRoom), 1.0);
    return {.steps_in_one =
                per_unit(deviation / (multiplier * mechanism.clip_norm)),
            .box = 0,
            .deviation = static_cast<int64_t>(deviation)};
  }
  const double deviation = DiscreteDeviation(multiplier * (steps + rounding));
  return {.steps_in_one = per_unit(steps / mechanism.clip_norm),
          .box = limit - kNoiseRoom * deviation,
          .deviation = static_cast<int64_t>(deviation)};
}

double NoiseToIntegers(const GaussianMechanism& mechanism, KeyStream& random,
                       ParameterVector& sum) {
  return sum.dtype() == DType::kFloat32
             ? NoiseInPlace(mechanism, random, sum.As<float>())
             : NoiseInPlace(mechanism, random, sum.As<double>());
}

template <typename T>
void AddNoise(const GaussianMechanism& mechanism, KeyStream& random,
              absl::Span<T> sum) {
  GaussianMechanism alone = mechanism;
  alone.sharing = {};
  const NoiseGrid grid = ChooseGrid(alone, std::ssize(sum), 64);
  const double step = 1 / grid.steps_in_one;
  DiscreteGaussian noise(grid.deviation, random);
  for (T& number : sum) {
    const int64_t noised = ToGrid(number, grid) + noise.Next();
    number = static_cast<T>(static_cast<double>(noised) * step);
  }
}

template void AddNoise(const GaussianMechanism&, KeyStream&, absl::Span<float>);
template void AddNoise(const GaussianMechanism&, KeyStream&,
                       absl::Span<double>);

void NoiseCounts(const GaussianMechanism& mechanism, KeyStream& random,
                 absl::Span<int64_t> counts) {
  double deviation = DiscreteDeviation(ShareMultiplier(mechanism) *
                                       mechanism.clip_norm * kCountScale);
  if (deviation > DiscreteGaussian::kMaxDeviation) {
    // Noise of 2^28 whole counts would hide the counts anyway.
    deviation = DiscreteGaussian::kMaxDeviation;
    std::fill(counts.begin(), counts.end(), 0);
  }
  DiscreteGaussian noise(static_cast<int64_t>(deviation), random);
  for (int64_t& count : counts) {
    count = static_cast<int64_t>(static_cast<uint64_t>(count) +
                                 static_cast<uint64_t>(noise.Next()));
  }
}

}  // namespace parley

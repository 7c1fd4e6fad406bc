// The Gaussian mechanism in integers: a sum is rounded to a grid, and then gets
// exact discrete Gaussian noise (Canonne, Kamath and Steinke 2020).
#ifndef PARLEY_COMMON_PRIVACY_NOISE_H_
#define PARLEY_COMMON_PRIVACY_NOISE_H_

#include <cstdint>
#include <string>

#include "absl/types/span.h"
#include "common/model/parameters.h"
#include "common/privacy/crypto.h"

namespace parley {

// How the clients of a secure sum divide the noise. By default, a client adds
// all of it.
struct NoiseSharing {
  int32_t sharers = 1;  // Each client adds the variance divided by this.
  int32_t clients = 1;  // At most this many results are added up.
  // It differs in every sum. If a share were used in two sums, their difference
  // could show one client's result with only that client's share of the noise.
  std::string sum = {};
};

// All of its fields are public.
struct GaussianMechanism {
  double clip_norm = 1;  // One unit changes the sum by at most this norm.
  double noise_multiplier = 1;
  double planned_units = 1;  // In one client's sum. It sets the grid's range.
  NoiseSharing sharing = {};
};

// The integers in which one client's sum is noised.
struct NoiseGrid {
  double steps_in_one = 1;  // A number is multiplied by this and then rounded.
  double box = 0;           // In steps. Larger magnitudes are reduced to this.
  int64_t deviation = 1;    // Of one client's noise, in steps.
};

// Returns the grid for sums of that many elements in words of 32 or 64 bits. If
// the words are too narrow for the mechanism, the grid loses accuracy, but no
// privacy.
NoiseGrid ChooseGrid(const GaussianMechanism& mechanism, int64_t elements,
                     int bits);

// Replaces each number of `sum` by a noised two's-complement integer of the
// same width, and returns the value of the integer 1. The integers of
// `sharing.clients` clients add up without overflow. The noise covers the
// rounding too. Numbers that are not finite count as 0.
double NoiseToIntegers(const GaussianMechanism& mechanism, KeyStream& random,
                       ParameterVector& sum);

// The same, converted back to numbers. It adds all of the noise, whatever
// `sharing` says, and uses words of 64 bits. T is float or double.
template <typename T>
void AddNoise(const GaussianMechanism& mechanism, KeyStream& random,
              absl::Span<T> sum);

// Noised counts are in units of 1 / kCountScale.
inline constexpr int64_t kCountScale = 4096;

// Adds noise to counts that are already in units of 1 / kCountScale. One
// protected unit changes them by a norm of at most `clip_norm` whole counts.
void NoiseCounts(const GaussianMechanism& mechanism, KeyStream& random,
                 absl::Span<int64_t> counts);

}  // namespace parley

#endif  // PARLEY_COMMON_PRIVACY_NOISE_H_

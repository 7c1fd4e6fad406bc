// Secret sharing (Shamir 1979) of keys, over the integers modulo the prime
// 2^256 + 297.
#ifndef PARLEY_COMMON_PRIVACY_SHAMIR_H_
#define PARLEY_COMMON_PRIVACY_SHAMIR_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"

namespace parley {

// A share is the polynomial's value at its holder's index plus 1. Keys and
// shares are big-endian numbers.
inline constexpr size_t kShareBytes = 33;

// Returns one share of the key for each holder. Any `threshold` of them
// determine the key, and fewer reveal nothing about it.
std::vector<std::string> SplitKey(absl::string_view key, int32_t threshold,
                                  absl::Span<const uint32_t> holders);

using KeyShares = std::map<uint32_t, std::string>;  // By holder.

// Recovers keys, fastest if consecutive ones have the same holders.
// Thread-compatible.
class KeyCombiner {
 public:
  // Requires at least as many shares as the threshold. If one of them is wrong,
  // the result is another key or nothing.
  std::optional<std::string> Combine(const KeyShares& shares);

 private:
  std::vector<uint32_t> holders_;
  std::vector<std::string> weights_;  // Their Lagrange coefficients at 0.
};

}  // namespace parley

#endif  // PARLEY_COMMON_PRIVACY_SHAMIR_H_

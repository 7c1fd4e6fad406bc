// Numbers as text files of data hold them.
#ifndef PARLEY_COMMON_DATA_PARSE_NUMBER_H_
#define PARLEY_COMMON_DATA_PARSE_NUMBER_H_

#include <charconv>
#include <cmath>
#include <cstdint>
#include <system_error>

#include "absl/strings/string_view.h"

namespace parley {

// Parses the usual form, such as -12.5, if it has at most 15 digits. They and
// the power of ten are then exact, so their quotient is correctly rounded
// (Clinger, "How to read floating point numbers accurately", 1990).
[[gnu::always_inline]] inline bool ParseShortNumber(absl::string_view word,
                                                    double& out) {
  static constexpr double kPowers[] = {1,    1e1,  1e2,  1e3,  1e4,
                                       1e5,  1e6,  1e7,  1e8,  1e9,
                                       1e10, 1e11, 1e12, 1e13, 1e14};
  if (word.empty()) return false;
  const int negative = word[0] == '-' ? 1 : 0;
  const char* at = word.data() + negative;
  const char* const end = word.data() + word.size();
  if (at == end || end - at > 15 || *at == '.') return false;
  int64_t digits = 0, decimals = 0;
  // As a call, this loop would keep its variables in memory.
  const auto take_digits = [&]() __attribute__((always_inline)) {
    for (; at != end && *at >= '0' && *at <= '9'; ++at) {
      digits = digits * 10 + (*at - '0');
    }
  };
  take_digits();
  if (at != end && *at == '.') {
    decimals = end - ++at;
    take_digits();
  }
  out = static_cast<double>(digits) / kPowers[decimals] * (1 - 2 * negative);
  return at == end;
}

// What is wrong with `word` as a finite number of type T, or null.
template <typename T>
const char* ParseNumber(absl::string_view word, T& out) {
  if (double quick = 0; ParseShortNumber(word, quick)) {
    out = static_cast<T>(quick);
    return nullptr;
  }
  const char* begin = word.data();
  const char* const end = begin + word.size();
  if (word.size() > 1 && word[0] == '+' && word[1] != '-') ++begin;
  double value;
  const auto result = std::from_chars(begin, end, value);
  if (result.ec == std::errc::result_out_of_range && result.ptr == end) {
    return "is out of range";
  }
  if (result.ec != std::errc() || result.ptr != end) return "is not a number";
  if (!std::isfinite(value)) return "is not finite";
  out = static_cast<T>(value);
  return std::isfinite(out) ? nullptr : "is out of range";
}

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_PARSE_NUMBER_H_

// Addition and multiplication of non-negative values, saturating at INT64_MAX.
#ifndef PARLEY_COMMON_CONFIG_SATURATING_H_
#define PARLEY_COMMON_CONFIG_SATURATING_H_

#include <cstdint>
#include <limits>

namespace parley {

inline int64_t Plus(int64_t a, int64_t b) {
  return __builtin_add_overflow(a, b, &a) ? std::numeric_limits<int64_t>::max()
                                          : a;
}
inline int64_t Times(int64_t a, int64_t b) {
  return __builtin_mul_overflow(a, b, &a) ? std::numeric_limits<int64_t>::max()
                                          : a;
}

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_SATURATING_H_

// Compiles a hot loop a second time for AVX2, and chooses at run time.
#ifndef PARLEY_COMMON_KERNELS_WIDE_VECTORS_H_
#define PARLEY_COMMON_KERNELS_WIDE_VECTORS_H_

#include <string_view>

#include "common/kernels/kernels.h"

namespace parley {

#if defined(__x86_64__)
inline bool HasAvx2() {
  static const bool kWide = std::string_view(InstructionSet()) != "baseline";
  return kWide;
}

template <typename Loop>
[[gnu::target("avx2"), gnu::flatten]] auto RunWithAvx2(Loop loop) {
  return loop();
}
#endif

// Returns loop(). The result is the same on every CPU, because no
// multiplication and addition are fused.
template <typename Loop>
auto WithWideVectors(const Loop& loop) {
#if defined(__x86_64__)
  if (HasAvx2()) return RunWithAvx2(loop);
#endif
  return loop();
}

}  // namespace parley

#endif  // PARLEY_COMMON_KERNELS_WIDE_VECTORS_H_

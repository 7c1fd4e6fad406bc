// XXH3-64 with the CPU's vector instructions, which is twice as fast with AVX2.
// Debian's libxxhash chooses them by itself, but conda-forge's does not.
#ifndef PARLEY_COMMON_BASE_XXH3_H_
#define PARLEY_COMMON_BASE_XXH3_H_

// For the size of XXH3_state_t, so that it can lie on the stack.
#define XXH_STATIC_LINKING_ONLY
#include <xxhash.h>

#include <cstddef>
#include <cstdint>

#if defined(__x86_64__) && __has_include(<xxh_x86dispatch.h>)
#include <xxh_x86dispatch.h>
#elif defined(__x86_64__)
#define PARLEY_DISPATCH_XXH3
#endif

namespace parley {

// These exist only on x86-64, and require AVX2.
uint64_t Xxh3Avx2(const void* data, size_t size);
void Xxh3UpdateAvx2(void* state, const void* data, size_t size);

inline uint64_t Xxh3(const void* data, size_t size) {
#ifdef PARLEY_DISPATCH_XXH3
  if (__builtin_cpu_supports("avx2")) return Xxh3Avx2(data, size);
#endif
  return XXH3_64bits(data, size);
}

inline void Xxh3Update(XXH3_state_t* state, const void* data, size_t size) {
#ifdef PARLEY_DISPATCH_XXH3
  if (__builtin_cpu_supports("avx2")) return Xxh3UpdateAvx2(state, data, size);
#endif
  XXH3_64bits_update(state, data, size);
}

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_XXH3_H_

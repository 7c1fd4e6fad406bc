// Backs large arrays with 2 MiB pages.
#ifndef PARLEY_COMMON_BASE_HUGE_PAGES_H_
#define PARLEY_COMMON_BASE_HUGE_PAGES_H_

#include <sys/mman.h>

#include <cstddef>
#include <cstdint>
#include <vector>

namespace parley {

// A hint to give before the memory is first written. A page fault every 4 KiB
// would cost more than the arithmetic.
inline void WantHugePages(void* data, size_t bytes) {
  constexpr size_t kPage = 2 << 20;
  const size_t skip = -reinterpret_cast<uintptr_t>(data) % kPage;
  if (bytes < skip + kPage) return;
  madvise(static_cast<char*>(data) + skip, (bytes - skip) / kPage * kPage,
          MADV_HUGEPAGE);
}

template <typename T>
void ReserveHugePages(size_t elements, std::vector<T>& vector) {
  if (elements <= vector.capacity()) return;
  vector.reserve(elements);
  WantHugePages(vector.data(), elements * sizeof(T));
}

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_HUGE_PAGES_H_

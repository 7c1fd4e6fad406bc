// A library that is preloaded into GCC to make it faster; see huge_pages.cmake.
// GCC's garbage collector gets its memory from mmap, in blocks of 2 MiB.

#include <sys/mman.h>

#include <cstddef>

extern "C" void* mmap(void* address, std::size_t size, int protection,
                      int flags, int file, off_t offset) noexcept {
  constexpr std::size_t kHugePage = std::size_t{2} << 20;
  void* mapped = mmap64(address, size, protection, flags, file, offset);
  if (mapped != MAP_FAILED && (flags & MAP_ANONYMOUS) && size >= kHugePage) {
    madvise(mapped, size, MADV_HUGEPAGE);  // If this fails, pages stay small.
  }
  return mapped;
}

// This file is compiled as C++23.
#include "common/base/uninitialized.h"

namespace parley {

void ResizeUninitialized(std::string& bytes, size_t size) {
#ifdef __cpp_lib_string_resize_and_overwrite
  bytes.resize_and_overwrite(size, [size](char*, size_t) { return size; });
#else
  bytes.resize(size);
#endif
}

}  // namespace parley

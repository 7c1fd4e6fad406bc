// Strings that are about to be overwritten.
#ifndef PARLEY_COMMON_BASE_UNINITIALIZED_H_
#define PARLEY_COMMON_BASE_UNINITIALIZED_H_

#include <cstddef>
#include <string>

namespace parley {

// Like resize, but the added bytes have any values.
void ResizeUninitialized(std::string& bytes, size_t size);

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_UNINITIALIZED_H_

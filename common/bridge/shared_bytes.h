// Bytes in a block of shared memory, which grows when either side writes to it.
#ifndef PARLEY_COMMON_BRIDGE_SHARED_BYTES_H_
#define PARLEY_COMMON_BRIDGE_SHARED_BYTES_H_

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/model/parameters.h"

namespace parley {

// Returns a block that starts with `bytes`, or the system's error. Only its
// descriptor gives access to them.
absl::StatusOr<ParameterVector> ShareBytes(absl::string_view bytes);

// Returns a part of a block. Returns InvalidArgument if the block ends earlier.
absl::StatusOr<std::string> ReadSharedBytes(const ParameterVector& block,
                                            uint64_t offset, uint64_t size);

}  // namespace parley

#endif  // PARLEY_COMMON_BRIDGE_SHARED_BYTES_H_

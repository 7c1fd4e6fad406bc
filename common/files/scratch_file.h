// Memory that the kernel can move to a disk if it needs the space.
#ifndef PARLEY_COMMON_FILES_SCRATCH_FILE_H_
#define PARLEY_COMMON_FILES_SCRATCH_FILE_H_

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "common/model/parameters.h"

namespace parley {

// Maps a new file of zeros without a name. munmap deletes it.
absl::StatusOr<char*> MapScratchFile(const std::string& folder, uint64_t bytes);

// Returns zeros in such a file. They are in ordinary memory if `folder` is
// empty or they are few, or with a warning if the file cannot be made.
ParameterVector ScratchVector(const std::string& folder, DType dtype,
                              int64_t elements);

}  // namespace parley

#endif  // PARLEY_COMMON_FILES_SCRATCH_FILE_H_

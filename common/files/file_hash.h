// Identifies the model files that a coordinator sends to its clients.
#ifndef PARLEY_COMMON_FILES_FILE_HASH_H_
#define PARLEY_COMMON_FILES_FILE_HASH_H_

#include <cstdint>
#include <fstream>
#include <string>

#include "absl/status/statusor.h"

namespace parley {

// Fails if the file is unreadable, empty, or outside the data root.
absl::StatusOr<std::ifstream> OpenModelFile(const std::string& path);

// Returns the file's XXH3-128 hash as 32 hexadecimal digits and sets *bytes to
// its size. Passes on file system errors.
absl::StatusOr<std::string> HashFile(const std::string& path, int64_t* bytes);

}  // namespace parley

#endif  // PARLEY_COMMON_FILES_FILE_HASH_H_

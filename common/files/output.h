// Checks that a result can be written before the work that produces it starts.
#ifndef PARLEY_COMMON_FILES_OUTPUT_H_
#define PARLEY_COMMON_FILES_OUTPUT_H_

#include <string>

#include "absl/status/status.h"

namespace parley {

// Neither function changes anything. Each returns the error that a write would.

// Succeeds if `path` is not a folder and its parent exists and is writable.
absl::Status CheckOutputFile(const std::string& path);

// Succeeds if the folder is writable or can be created.
absl::Status CheckOutputFolder(const std::string& path);

}  // namespace parley

#endif  // PARLEY_COMMON_FILES_OUTPUT_H_

// Files that hold a private key.
#ifndef PARLEY_COMMON_FILES_PRIVATE_FILE_H_
#define PARLEY_COMMON_FILES_PRIVATE_FILE_H_

#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"

namespace parley {

// Like ReplaceFile, but the file is only ever readable by its owner.
absl::Status ReplacePrivateFile(const std::string& path,
                                absl::string_view text);

}  // namespace parley

#endif  // PARLEY_COMMON_FILES_PRIVATE_FILE_H_

// Files and folders that hold keys or results.
#ifndef PARLEY_COMMON_FILES_PRIVATE_FILE_H_
#define PARLEY_COMMON_FILES_PRIVATE_FILE_H_

#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"

namespace parley {

// Like ReplaceFile, but the file is only ever readable by its owner.
absl::Status ReplacePrivateFile(const std::string& path,
                                absl::string_view text);

// Creates a folder that only its owner can open, or closes an existing one to
// other users. Returns FailedPrecondition for a shared folder such as /tmp.
absl::Status MakePrivateFolder(const std::string& folder);

}  // namespace parley

#endif  // PARLEY_COMMON_FILES_PRIVATE_FILE_H_

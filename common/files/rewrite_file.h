// Changes a file that an administrator has set up.
#ifndef PARLEY_COMMON_FILES_REWRITE_FILE_H_
#define PARLEY_COMMON_FILES_REWRITE_FILE_H_

#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"

namespace parley {

// Atomically replaces the contents of an existing file, and keeps its
// permissions, its group and, if root calls this, its owner. A symbolic link
// stays a link. Fails if the link belongs to neither root, the caller nor the
// file's owner, because the caller must not change the file for a third user.
absl::Status RewriteFile(const std::string& path, absl::string_view text);

}  // namespace parley

#endif  // PARLEY_COMMON_FILES_REWRITE_FILE_H_

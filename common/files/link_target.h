// Lets a program replace a file that an administrator has made a link.
#ifndef PARLEY_COMMON_FILES_LINK_TARGET_H_
#define PARLEY_COMMON_FILES_LINK_TARGET_H_

#include <string>

#include "absl/status/statusor.h"

namespace parley {

// Returns the file that a symbolic link leads to, or `path` if it is no link.
// Fails if another user's link leads to a file that this other user does not
// own, because root must not change such a file on that user's behalf.
absl::StatusOr<std::string> LinkTargetToReplace(const std::string& path);

}  // namespace parley

#endif  // PARLEY_COMMON_FILES_LINK_TARGET_H_

// The comment in which scikit-learn states whether the column indices of a
// LIBSVM file start at 0 or at 1.
#ifndef PARLEY_COMMON_DATA_INDEX_BASE_H_
#define PARLEY_COMMON_DATA_INDEX_BASE_H_

#include <optional>
#include <string>

#include "absl/strings/string_view.h"

namespace parley {

// Returns whether the comment says "zero-based" or "one-based", or nullopt if
// it is any other comment.
std::optional<bool> CommentSaysZeroBased(absl::string_view comment);

// Returns the same for the comments up to a file's first row. Also returns
// nullopt if the file cannot be read, which loading it then reports.
std::optional<bool> FileSaysZeroBased(const std::string& path);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_INDEX_BASE_H_

#include "common/files/output.h"

#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <system_error>

#include "absl/strings/str_cat.h"

namespace parley {
namespace {

namespace fs = std::filesystem;

// 0, or the error that a new file in the folder would meet.
int ErrorIn(const fs::path& folder) {
  std::error_code error;
  if (fs::exists(folder, error) && !fs::is_directory(folder, error)) {
    return ENOTDIR;
  }
  return access(folder.c_str(), W_OK | X_OK) == 0 ? 0 : errno;
}

}  // namespace

absl::Status CheckOutputFile(const std::string& path) {
  std::error_code ignored;
  if (fs::is_directory(path, ignored)) {
    return absl::ErrnoToStatus(EISDIR, absl::StrCat("cannot write ", path));
  }
  const fs::path parent = fs::path(path).parent_path();
  const fs::path folder = parent.empty() ? "." : parent;
  const int error = ErrorIn(folder);
  if (error == 0) return absl::OkStatus();
  return absl::ErrnoToStatus(
      error,
      absl::StrCat("cannot write ", path, " in the folder ", folder.string()));
}

absl::Status CheckOutputFolder(const std::string& path) {
  std::error_code error;
  fs::path folder = fs::absolute(path, error).lexically_normal();
  while (!fs::exists(folder, error) && !error && folder.has_relative_path()) {
    folder = folder.parent_path();
  }
  const int code = error ? error.value() : ErrorIn(folder);
  if (code == 0) return absl::OkStatus();
  return absl::ErrnoToStatus(code,
                             absl::StrCat("cannot write to the folder ", path));
}

}  // namespace parley

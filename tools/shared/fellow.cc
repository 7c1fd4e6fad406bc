#include "tools/shared/fellow.h"

#include <unistd.h>

#include <filesystem>
#include <system_error>

#include "absl/strings/str_cat.h"

namespace parley {

absl::StatusOr<std::string> Fellow(const char* name) {
  std::error_code error;
  const auto self = std::filesystem::read_symlink("/proc/self/exe", error);
  std::string path = (self.parent_path() / name).string();
  if (!error && access(path.c_str(), X_OK) == 0) return path;
  return absl::NotFoundError(
      absl::StrCat("cannot find ", path,
                   ": it must be installed in the same folder as parley"));
}

}  // namespace parley

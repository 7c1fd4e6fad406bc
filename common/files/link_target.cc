#include "common/files/link_target.h"

#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <system_error>

#include "absl/status/status.h"
#include "common/files/file_io.h"

namespace parley {

absl::StatusOr<std::string> LinkTargetToReplace(const std::string& path) {
  struct stat link = {}, file = {};
  if (lstat(path.c_str(), &link) != 0 || !S_ISLNK(link.st_mode)) return path;
  std::error_code error;
  std::string target = std::filesystem::canonical(path, error);
  if (stat(target.c_str(), &file) != 0) return FileError("replace", path);
  if (link.st_uid != file.st_uid && link.st_uid != geteuid()) {
    return absl::PermissionDeniedError(path +
                                       " is a link to another user's file");
  }
  return target;
}

}  // namespace parley

#include "common/files/private_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <system_error>

#include "common/base/status_macros.h"
#include "common/files/file_io.h"

namespace parley {

absl::Status ReplacePrivateFile(const std::string& path,
                                absl::string_view text) {
  // The one that ReplaceFile writes and renames keeps the mode that it has.
  const std::string part = path + ".part";
  unlink(part.c_str());  // left by a program that was killed
  const int fd =
      open(part.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (fd < 0) return FileError("write", path);
  close(fd);
  return ReplaceFile(path, text);
}

static bool IsTemporaryFolderOfSystem(const std::string& folder) {
  std::error_code ignored;
  for (const char* shared : {"/tmp", "/var/tmp", "/dev/shm", "/run/lock"}) {
    if (std::filesystem::equivalent(folder, shared, ignored)) return true;
  }
  return false;
}

absl::Status MakePrivateFolder(const std::string& folder) {
  PARLEY_RETURN_IF_ERROR(
      MakeFolders(std::filesystem::path(folder).parent_path()));
  if (mkdir(folder.c_str(), 0700) == 0) return absl::OkStatus();
  struct stat info = {};
  if (errno != EEXIST || stat(folder.c_str(), &info) != 0)
    return FileError("create the folder", folder);
  // A container's volume has that bit too, but belongs to the image's user.
  // So has a new tmpfs, which root can close.
  if ((info.st_mode & S_ISVTX) != 0 && info.st_uid == 0 &&
      (geteuid() != 0 || IsTemporaryFolderOfSystem(folder))) {
    return absl::FailedPreconditionError(
        folder +
        " is shared by all users, so it cannot keep keys or results; choose a "
        "folder inside it");
  }
  // A group keeps the access that it has been given to a folder in use.
  std::error_code ignored;
  const mode_t closed =
      S_IRWXO | (std::filesystem::is_empty(folder, ignored) ? S_IRWXG : 0);
  // A container's volume may belong to another user, who then decides.
  if (S_ISDIR(info.st_mode) && (info.st_mode & closed) != 0 &&
      chmod(folder.c_str(), info.st_mode & ~closed & ~S_IFMT) != 0 &&
      errno != EPERM) {
    return FileError("make private", folder);
  }
  return absl::OkStatus();
}

}  // namespace parley

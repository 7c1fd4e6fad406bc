#include "common/files/rewrite_file.h"

#include <fcntl.h>
#include <linux/limits.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <system_error>

#include "absl/cleanup/cleanup.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"

namespace parley {
namespace {

// Gives `fd` the access control list of `from`, or none. If a file has a list,
// the group bits of its mode are the list's mask (acl(5)), so the mode alone
// would admit other readers.
bool CopyAcl(const char* from, int fd) {
  constexpr char kName[] = "system.posix_acl_access";
  std::string acl(XATTR_SIZE_MAX, '\0');
  const ssize_t size = getxattr(from, kName, acl.data(), acl.size());
  if (size >= 0)
    return fsetxattr(fd, kName, acl.data(), static_cast<size_t>(size), 0) == 0;
  const auto has_none = [] { return errno == ENODATA || errno == ENOTSUP; };
  // The new file may have inherited its folder's default list.
  return has_none() && (fremovexattr(fd, kName) == 0 || has_none());
}

}  // namespace

absl::Status RewriteFile(const std::string& path, absl::string_view text) {
  std::error_code error;
  const std::filesystem::path target = std::filesystem::canonical(path, error);
  struct stat link = {}, old = {};
  if (lstat(path.c_str(), &link) != 0 || stat(target.c_str(), &old) != 0)
    return FileError("replace", path);
  if (link.st_uid != 0 && link.st_uid != old.st_uid &&
      link.st_uid != geteuid()) {
    return absl::PermissionDeniedError(path +
                                       " is a link to another user's file");
  }
  const std::string part = target.string() + ".part";
  unlink(part.c_str());  // A program that was killed may have left it.
  const int fd =
      open(part.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (fd < 0) return FileError("write", part);
  const absl::Cleanup clean_up = [&] {
    close(fd);
    unlink(part.c_str());
  };
  mode_t mode = old.st_mode & 0777;
  if (geteuid() == 0) {
    if (fchown(fd, old.st_uid, old.st_gid) != 0)
      return FileError("keep the owner of", path);
  } else if (fchown(fd, geteuid(), old.st_gid) != 0) {
    // The file changes its group, so that group gets only the others' rights.
    mode = (mode & ~S_IRWXG) | (mode & S_IRWXO) << 3;
    if (mode != (old.st_mode & 0777)) {
      LogWarning(path, " loses the access of the group ", old.st_gid,
                 " and of any named readers, because you are not in that "
                 "group; root can restore it with chgrp and chmod");
    }
  }
  if (!CopyAcl(target.c_str(), fd) || fchmod(fd, mode) != 0)
    return FileError("keep the permissions of", path);
  PARLEY_RETURN_IF_ERROR(WriteFully(fd, part, text));
  if (fsync(fd) != 0 || std::rename(part.c_str(), target.c_str()) != 0)
    return FileError("replace", path);
  return SyncFolder(target.parent_path());
}

}  // namespace parley

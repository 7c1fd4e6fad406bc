#include "common/certs/authority_writer.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <system_error>

#include "absl/cleanup/cleanup.h"
#include "absl/memory/memory.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/certs/invitation.h"
#include "common/files/file_io.h"

namespace parley {

absl::StatusOr<std::unique_ptr<AuthorityWriter>> AuthorityWriter::Lock(
    const std::string& folder, absl::Duration patience) {
  auto writer = absl::WrapUnique(new AuthorityWriter(folder));
  PARLEY_RETURN_IF_ERROR(writer->AwaitLock(patience));
  writer->writable_ = writer->EndOtherWriters();
  if (!IsDiskFull(writer->writable_)) PARLEY_RETURN_IF_ERROR(writer->writable_);
  return writer;
}

AuthorityWriter::~AuthorityWriter() {
  std::error_code ignored;  // The next writer removes what is left.
  if (!own_.empty()) std::filesystem::remove_all(own_, ignored);
  if (lock_ >= 0) close(lock_);
}

absl::Status AuthorityWriter::AwaitLock(absl::Duration patience) {
  const std::string path = folder_ + "/lock";
  std::pair<ino_t, absl::Time> progress;
  for (absl::Duration waited, stalled, slept; waited < 3 * patience;
       waited += slept) {
    lock_ = open(path.c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
    if (lock_ >= 0) {
      PARLEY_RETURN_IF_ERROR(GiveToOwner(lock_, 0644, path));
    } else if (errno == EEXIST) {
      lock_ = open(path.c_str(), O_RDWR | O_NOFOLLOW | O_CLOEXEC);
      if (lock_ < 0 && errno == ENOENT) continue;
    }
    struct stat info = {};
    if (lock_ < 0 || fstat(lock_, &info) != 0) return FileError("write", path);
    if (flock(lock_, LOCK_EX | LOCK_NB) == 0) {
      futimens(lock_, nullptr);
      return absl::OkStatus();
    }
    if (errno != EWOULDBLOCK) return FileError("lock", path);
    close(std::exchange(lock_, -1));
    const std::pair seen(info.st_ino, absl::TimeFromTimespec(info.st_mtim));
    stalled = std::exchange(progress, seen) == seen ? stalled + slept
                                                    : absl::ZeroDuration();
    if (stalled >= patience && unlink(path.c_str()) == 0) {
      LogWarning("taking ", folder_, " over from a process that hangs");
    }
    const absl::Time before = absl::Now();
    absl::SleepFor(absl::Milliseconds(2));
    // A change of the clock or a pause of this process does not count.
    slept =
        std::clamp(absl::Now() - before, absl::Milliseconds(2), patience / 10);
  }
  return absl::FailedPreconditionError(
      folder_ + " is in use by another command; try again later");
}

// At least one of two writers sees the other's folder before its first read.
absl::Status AuthorityWriter::EndOtherWriters() {
  const std::string writers = folder_ + "/.writers";
  own_ = writers + "/" + MakeSecret();
  PARLEY_RETURN_IF_ERROR(MakeSubfolder(writers));
  PARLEY_RETURN_IF_ERROR(MakeSubfolder(own_));
  PARLEY_ASSIGN_OR_RETURN(const auto names, ListFolderEntries(writers));
  for (const std::string& name : names) {
    const std::string other = absl::StrCat(writers, "/", name);
    if (other != own_ &&
        rename(other.c_str(), absl::StrCat(own_, "/", name).c_str()) != 0 &&
        errno != ENOENT) {
      return FileError("rename", other);
    }
  }
  return absl::OkStatus();
}

absl::Status AuthorityWriter::GiveToOwner(int fd, mode_t mode,
                                          const std::string& path) const {
  fchmod(fd, mode);  // Some file systems have no modes.
  struct stat owner = {};
  // In some containers and on some mounts, root cannot give files away.
  if (geteuid() == 0 &&
      (stat(folder_.c_str(), &owner) != 0 ||
       fchown(fd, owner.st_uid, owner.st_gid) != 0) &&
      errno != EPERM && errno != EINVAL) {
    return FileError("set the owner of", path);
  }
  return absl::OkStatus();
}

absl::Status AuthorityWriter::MakeSubfolder(const std::string& path) const {
  const mode_t mode = path == own_ ? 0700 : 0755;
  if (mkdir(path.c_str(), mode) != 0) {
    return errno == EEXIST ? absl::OkStatus()
                           : FileError("create the folder", path);
  }
  const int fd = open(path.c_str(), O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (fd < 0) return FileError("open", path);
  const absl::Cleanup closer = [fd] { close(fd); };
  PARLEY_RETURN_IF_ERROR(GiveToOwner(fd, mode, path));
  return path == own_ ? absl::OkStatus() : SyncFolder(folder_);
}

absl::Status AuthorityWriter::KeepAlive() const {
  futimens(lock_, nullptr);
  if (!writable_.ok() || access(own_.c_str(), F_OK) == 0) {
    return absl::OkStatus();
  }
  return absl::AbortedError(
      absl::StrCat("another process took ", folder_,
                   " over while this one was stalled; try again"));
}

absl::Status AuthorityWriter::Replace(const std::string& file,
                                      absl::string_view text) const {
  PARLEY_RETURN_IF_ERROR(writable_);
  PARLEY_RETURN_IF_ERROR(KeepAlive());
  const std::filesystem::path path = folder_ + "/" + file;
  PARLEY_RETURN_IF_ERROR(MakeSubfolder(path.parent_path()));
  const std::string part = own_ + "/" + MakeSecret();
  const int fd = TheDisk().Open(part, O_WRONLY | O_CREAT | O_EXCL);
  if (fd < 0) return FileError("write", path);
  const absl::Cleanup closer = [fd] { close(fd); };
  PARLEY_RETURN_IF_ERROR(
      GiveToOwner(fd, file.ends_with(".key") ? 0600 : 0644, path));
  PARLEY_RETURN_IF_ERROR(WriteFully(fd, path, text));
  if (TheDisk().Sync(fd) != 0 || TheDisk().Rename(part, path) != 0) {
    return FileError("write", path);
  }
  return SyncFolder(path.parent_path());
}

absl::Status AuthorityWriter::Append(const std::string& file,
                                     absl::string_view text) const {
  PARLEY_RETURN_IF_ERROR(writable_);
  PARLEY_RETURN_IF_ERROR(KeepAlive());
  const std::string path = folder_ + "/" + file;
  const int fd = TheDisk().Open(path, O_WRONLY | O_APPEND | O_NOFOLLOW);
  if (fd < 0 && errno == ENOENT) return Replace(file, text);
  if (fd < 0 && errno == EACCES) {  // It may be another user's.
    PARLEY_ASSIGN_OR_RETURN(const std::string before, ReadWhole(path));
    return Replace(file, absl::StrCat(before, text));
  }
  if (fd < 0) return FileError("write", path);
  const absl::Cleanup closer = [fd] { close(fd); };
  PARLEY_RETURN_IF_ERROR(WriteFully(fd, path, text));
  return TheDisk().Sync(fd) == 0 ? absl::OkStatus() : FileError("write", path);
}

absl::Status AuthorityWriter::Remove(const std::string& file) const {
  PARLEY_RETURN_IF_ERROR(writable_);
  const std::filesystem::path path = folder_ + "/" + file;
  if (TheDisk().Rename(path, own_ + "/removed") == 0) {
    return SyncFolder(path.parent_path());
  }
  return errno == ENOENT ? KeepAlive() : FileError("remove", path);
}

}  // namespace parley

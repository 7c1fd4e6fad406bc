#include "common/files/file_io.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/memory/memory.h"
#include "absl/strings/ascii.h"
#include "absl/strings/cord.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "common/base/data_root.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/files/fence.h"

namespace parley {
namespace {

constexpr char kLockFile[] = "/lock";
constexpr char kTermOfOwner[] = ", term ";
// Without waiting for the other end of a pipe.
constexpr int kReading = O_RDONLY | O_CLOEXEC | O_NONBLOCK;
constexpr char kDiskFull[] = "parley/disk-full";  // a status's payload

std::atomic<Disk*> other_disk = nullptr;

std::string FolderOf(const std::string& path) {
  return std::filesystem::path(path).parent_path();
}

// For people: who wrote the lock file last.
std::string OwnerOf(const std::string& folder) {
  const auto file = FileReader::Open(folder + kLockFile);
  if (!file.ok() || (*file)->size() > 1000) return "unknown process";
  const auto text = (*file)->Read(0, (*file)->size());
  if (!text.ok() || text->empty()) return "unknown process";
  return std::string(absl::StripAsciiWhitespace(*text));
}

}  // namespace

int Disk::Open(const std::string& path, int flags) {
  return open(path.c_str(), flags | O_CLOEXEC, 0644);
}

ssize_t Disk::Write(int fd, const char* data, size_t bytes) {
  return write(fd, data, bytes);
}

int Disk::Sync(int fd) { return fsync(fd); }

int Disk::Rename(const std::string& from, const std::string& to) {
  return rename(from.c_str(), to.c_str());
}

Disk& TheDisk() {
  static Disk machines;
  Disk* const other = other_disk;
  return other != nullptr ? *other : machines;
}

void SetDisk(Disk* disk) { other_disk = disk; }

absl::Status FileError(absl::string_view what, const std::string& path) {
  const int error = errno;
  if (const Fence* const fence = Fence::Around(path)) {
    PARLEY_RETURN_IF_ERROR(fence->Check());
  }
  absl::Status status =
      absl::ErrnoToStatus(error, absl::StrCat("cannot ", what, " ", path));
  if (error == ENOSPC || error == EDQUOT) {
    status.SetPayload(kDiskFull, absl::Cord());
  }
  return status;
}

bool IsDiskFull(const absl::Status& status) {
  return status.GetPayload(kDiskFull).has_value();
}

absl::Status WriteWhenThereIsRoom(absl::FunctionRef<absl::Status()> write,
                                  absl::FunctionRef<bool()> wait) {
  for (bool told = false;; told = true) {
    absl::Status status = write();
    if (!IsDiskFull(status)) return status;
    if (!told) {
      LogWarning("waiting for free disk space: ", status.message());
    }
    if (!wait()) return status;
  }
}

absl::Status MakeFolders(const std::string& path) {
  std::error_code error;  // mkdir will say it
  if (path.empty() || std::filesystem::is_directory(path, error)) {
    return absl::OkStatus();
  }
  PARLEY_RETURN_IF_ERROR(
      MakeFolders(std::filesystem::path(path).parent_path()));
  if (mkdir(path.c_str(), 0755) != 0) {
    // Somebody else may have made it meanwhile.
    if (errno != EEXIST) return FileError("create the folder", path);
    if (std::filesystem::is_directory(path, error)) return absl::OkStatus();
    errno = ENOTDIR;
    return FileError("create the folder", path);
  }
  return SyncFolder(FolderOf(path));
}

absl::Status SyncFolder(const std::string& path) {
  const int fd =
      TheDisk().Open(path.empty() ? "." : path, O_RDONLY | O_DIRECTORY);
  if (fd < 0) return FileError("open", path);
  // Not every file system has it for folders.
  const bool synced = TheDisk().Sync(fd) == 0 || errno == EINVAL;
  const absl::Status status =
      synced ? absl::OkStatus() : FileError("write", path);
  close(fd);
  return status;
}

absl::StatusOr<std::string> SetAside(const std::string& path) {
  for (int n = 1;; ++n) {
    std::string aside = absl::StrCat(path, ".damaged-", n);
    if (access(aside.c_str(), F_OK) == 0) continue;
    if (link(path.c_str(), aside.c_str()) != 0 &&
        TheDisk().Rename(path, aside) != 0) {
      return FileError("rename", path);
    }
    PARLEY_RETURN_IF_ERROR(SyncFolder(FolderOf(path)));
    return aside;
  }
}

absl::Status RemoveFile(const std::string& path) {
  const Fence* const fence = Fence::Around(path);
  const std::string moved = fence == nullptr ? path : fence->NewPath();
  if ((moved != path && TheDisk().Rename(path, moved) != 0) ||
      unlink(moved.c_str()) != 0) {
    return FileError("remove", path);
  }
  return absl::OkStatus();
}

absl::Status RenameFile(const std::string& from, const std::string& to) {
  const Fence* const fence = Fence::Around(to);
  const std::string linked = fence == nullptr ? from : fence->NewPath();
  if ((linked != from && link(from.c_str(), linked.c_str()) != 0) ||
      rename(linked.c_str(), to.c_str()) != 0) {
    return FileError("rename", from);
  }
  return linked == from ? absl::OkStatus() : RemoveFile(from);
}

absl::StatusOr<std::vector<std::string>> ListFolderEntries(
    const std::string& folder) {
  std::vector<std::string> names;
  std::error_code error;
  const std::filesystem::directory_iterator end;
  for (std::filesystem::directory_iterator it(folder, error);
       !error && it != end; it.increment(error)) {
    names.push_back(it->path().filename().string());
  }
  if (!error || error == std::errc::no_such_file_or_directory) return names;
  return absl::ErrnoToStatus(error.value(),
                             absl::StrCat("cannot read ", folder));
}

absl::Status WriteFully(int fd, const std::string& path,
                        absl::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t written = TheDisk().Write(fd, bytes.data(), bytes.size());
    if (written < 0 && errno == EINTR) continue;
    if (written < 0) return FileError("write", path);
    bytes.remove_prefix(written);
  }
  return absl::OkStatus();
}

absl::Status LockUntilExit(const std::string& path, absl::string_view what) {
  const int fd = open(path.c_str(), O_RDWR | O_CREAT | O_NOFOLLOW, 0644);
  if (fd < 0) return FileError("write", path);
  if (lockf(fd, F_TLOCK, 0) == 0) return absl::OkStatus();
  const absl::Status status =
      errno == EAGAIN || errno == EACCES
          ? absl::AlreadyExistsError(
                absl::StrCat(what, " is already running; stop it first"))
          : FileError("lock", path);
  close(fd);
  return status;
}

int64_t FolderLock::TermOfOwner(const std::string& folder) {
  const std::pair<std::string, std::string> owner =
      absl::StrSplit(OwnerOf(folder), kTermOfOwner);
  int64_t term = 0;
  return absl::SimpleAtoi(owner.second, &term) ? term : 0;
}

std::string FolderLock::Holder(const std::string& folder) {
  for (const std::string& path : {folder, folder + kLockFile}) {
    const int fd = open(path.c_str(), kReading);
    if (fd < 0) break;
    const bool locked =
        flock(fd, LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK;
    close(fd);
    if (locked) return OwnerOf(folder);
  }
  return "";
}

absl::StatusOr<std::unique_ptr<FolderLock>> FolderLock::Take(
    const std::string& folder) {
  PARLEY_RETURN_IF_ERROR(MakeFolders(folder));
  auto lock = absl::WrapUnique(new FolderLock);
  const auto take = [&](int fd, const std::string& path, int kind = LOCK_EX) {
    if (flock(fd, kind | LOCK_NB) == 0) return absl::OkStatus();
    if (errno != EWOULDBLOCK) return FileError("lock", path);
    return absl::FailedPreconditionError(OwnerOf(folder));
  };
  // The folder's own lock is the one that tools look at.
  // Of a folder on NFS it holds on this machine alone: NFS carries to its
  // server what is locked of files that are open for writing.
  lock->folder_ = open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (lock->folder_ < 0) return FileError("open", folder);
  const Fence* const fence = Fence::Around(folder);
  const std::string path = folder + kLockFile;
  // A paused owner keeps the folder's own lock, but its file can be replaced.
  if (fence == nullptr) {
    PARLEY_RETURN_IF_ERROR(take(lock->folder_, folder));
  } else if (const int64_t term = TermOfOwner(folder);
             term > 0 && term < fence->term()) {
    PARLEY_RETURN_IF_ERROR(RemoveFile(path));
  }
  lock->file_ = TheDisk().Open(path, O_RDWR | O_CREAT);
  if (lock->file_ < 0) return FileError("write", path);
  if (fence != nullptr) PARLEY_RETURN_IF_ERROR(fence->Check());
  // Under a fence, the lock is exclusive only once the file states the term.
  PARLEY_RETURN_IF_ERROR(
      take(lock->file_, path, fence == nullptr ? LOCK_EX : LOCK_SH));
  char host[256] = "";
  gethostname(host, sizeof(host) - 1);
  const std::string owner = absl::StrCat(
      "process ", getpid(), " on ", host,
      fence ? absl::StrCat(kTermOfOwner, fence->term()) : "", "\n");
  // A full disk may leave it empty: the lock holds all the same.
  if (ftruncate(lock->file_, 0) == 0) {
    (void)WriteFully(lock->file_, path, owner);
  }
  if (fence == nullptr) return lock;
  const absl::Status exclusive = take(lock->file_, path);
  if (absl::IsFailedPrecondition(exclusive) &&
      take(lock->file_, path, LOCK_SH).ok()) {
    // A predecessor was paused before it got this far.
    PARLEY_RETURN_IF_ERROR(RemoveFile(path));
    return Take(folder);
  }
  PARLEY_RETURN_IF_ERROR(exclusive);
  take(lock->folder_, folder).IgnoreError();
  return lock;
}

FolderLock::~FolderLock() {
  if (file_ >= 0) close(file_);
  if (folder_ >= 0) close(folder_);
}

absl::StatusOr<std::unique_ptr<FileReader>> FileReader::Open(
    const std::string& path, bool follow_link) {
  const int fd = open(path.c_str(), kReading | (follow_link ? 0 : O_NOFOLLOW));
  if (fd < 0 && errno == ELOOP && !follow_link) {
    return absl::InvalidArgumentError(
        absl::StrCat(path, ": refusing to follow a symbolic link"));
  }
  return Of(path, fd);
}

absl::StatusOr<std::unique_ptr<FileReader>> FileReader::OpenData(
    const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(const DataPath found, DataPath::Find(path));
  return Of(path, open(found.place().c_str(), kReading));
}

absl::StatusOr<std::unique_ptr<FileReader>> FileReader::Of(
    const std::string& path, int fd) {
  if (fd < 0) return FileError("read", path);
  struct stat info;
  if (fstat(fd, &info) != 0) {
    const absl::Status status = FileError("read", path);
    close(fd);
    return status;
  }
  auto reader = absl::WrapUnique(new FileReader(path, fd, info.st_size));
  if (!S_ISREG(info.st_mode)) return reader->Invalid("not a regular file");
  return reader;
}

FileReader::FileReader(std::string path, int fd, uint64_t size)
    : path_(std::move(path)), fd_(fd), size_(size) {}

FileReader::~FileReader() { close(fd_); }

absl::Status FileReader::Read(uint64_t offset, char* out,
                              uint64_t bytes) const {
  while (bytes > 0) {
    const ssize_t got = pread(fd_, out, bytes, static_cast<off_t>(offset));
    if (got < 0 && errno == EINTR) continue;
    if (got < 0 && errno == EIO) {  // a bad sector, say
      return absl::DataLossError(
          absl::StrCat("cannot read ", path_, ": input/output error"));
    }
    if (got < 0) return FileError("read", path_);
    if (got == 0) {
      return absl::DataLossError(absl::StrCat(path_, " is truncated"));
    }
    out += got;
    offset += got;
    bytes -= got;
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> FileReader::Read(uint64_t offset,
                                             uint64_t bytes) const {
  std::string out(bytes, '\0');
  PARLEY_RETURN_IF_ERROR(Read(offset, out.data(), bytes));
  return out;
}

absl::StatusOr<uint64_t> FileReader::EndOfLastLine() const {
  for (uint64_t end = size_; end > 0;) {
    const uint64_t begin = end - std::min<uint64_t>(end, 4096);
    PARLEY_ASSIGN_OR_RETURN(const std::string block, Read(begin, end - begin));
    const size_t newline = block.rfind('\n');
    if (newline != std::string::npos) return begin + newline + 1;
    end = begin;
  }
  return 0;
}

absl::Status FileReader::Invalid(absl::string_view what) const {
  return absl::InvalidArgumentError(absl::StrCat(path_, ": ", what));
}

absl::StatusOr<std::unique_ptr<FileReplacer>> FileReplacer::Create(
    const std::string& path) {
  const Fence* const fence = Fence::Around(path);
  std::string part = fence == nullptr ? path + ".part" : fence->NewPath();
  struct stat old = {}, folder = {}, made = {};
  const bool is_anothers =
      geteuid() == 0 && lstat(path.c_str(), &old) == 0 && old.st_uid != 0 &&
      stat((FolderOf(path).empty() ? "." : FolderOf(path)).c_str(), &folder) ==
          0 &&
      folder.st_uid == old.st_uid;
  const int fd = TheDisk().Open(
      part, O_WRONLY | O_CREAT | O_TRUNC | (is_anothers ? O_NOFOLLOW : 0));
  if (fd < 0) return FileError("write", path);
  // That user must not obtain the target of a link.
  if (is_anothers && fstat(fd, &made) == 0 && made.st_nlink == 1 &&
      fchown(fd, old.st_uid, old.st_gid) != 0) {
    LogWarning(FileError("keep the owner of", path).message());
  }
  return absl::WrapUnique(new FileReplacer(path, std::move(part), fd));
}

FileReplacer::FileReplacer(std::string path, std::string part, int fd)
    : path_(std::move(path)), part_(std::move(part)), fd_(fd) {}

FileReplacer::~FileReplacer() {
  close(fd_);
  if (!committed_) unlink(part_.c_str());
}

absl::Status FileReplacer::Write(absl::string_view bytes) {
  PARLEY_RETURN_IF_ERROR(WriteFully(fd_, path_, bytes));
  written_ += bytes.size();
  return absl::OkStatus();
}

absl::Status FileReplacer::Commit(bool durable) {
  if ((durable && TheDisk().Sync(fd_) != 0) ||
      TheDisk().Rename(part_, path_) != 0) {
    return FileError("write", path_);
  }
  committed_ = true;
  return durable ? SyncFolder(FolderOf(path_)) : absl::OkStatus();
}

absl::StatusOr<std::unique_ptr<FileAppender>> FileAppender::Open(
    const std::string& path) {
  int fd = TheDisk().Open(path, O_WRONLY | O_APPEND);
  if (fd < 0 && errno == ENOENT) {
    fd = TheDisk().Open(path, O_WRONLY | O_APPEND | O_CREAT);
    if (fd >= 0) {
      if (absl::Status made = SyncFolder(FolderOf(path)); !made.ok()) {
        close(fd);
        return made;
      }
    }
  }
  if (fd < 0) return FileError("write", path);
  struct stat info;
  if (fstat(fd, &info) != 0) {
    const absl::Status status = FileError("write", path);
    close(fd);
    return status;
  }
  auto file = absl::WrapUnique(new FileAppender(path, fd, info.st_size));
  // A successor replaces only the files that were opened before its takeover.
  if (file->fence_ != nullptr) PARLEY_RETURN_IF_ERROR(file->fence_->Check());
  return file;
}

FileAppender::FileAppender(std::string path, int fd, uint64_t size)
    : path_(std::move(path)),
      fence_(Fence::Around(path_)),
      fd_(fd),
      size_(size) {}

FileAppender::~FileAppender() { close(fd_); }

absl::Status FileAppender::Cut(uint64_t size) {
  if (ftruncate(fd_, static_cast<off_t>(size)) != 0) {
    return FileError("write", path_);
  }
  size_ = size;
  torn_ = false;
  return absl::OkStatus();
}

absl::Status FileAppender::Append(absl::string_view bytes) {
  // What a full disk leaves of it goes, or what comes next would stand behind.
  if (torn_) PARLEY_RETURN_IF_ERROR(Cut(size_));
  const absl::Status status = WriteFully(fd_, path_, bytes);
  if (status.ok()) {
    size_ += bytes.size();
  } else {
    torn_ = true;
    (void)Cut(size_);
  }
  // The caller must not act on a record that a successor does not have.
  return status.ok() && fence_ != nullptr ? fence_->Check() : status;
}

absl::Status FileAppender::Sync() {
  if (TheDisk().Sync(fd_) != 0) return FileError("write", path_);
  // On NFS, a successor's copy may lack what had not been synced before.
  return fence_ != nullptr ? fence_->Check() : absl::OkStatus();
}

absl::StatusOr<std::string> ReadWhole(const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileReader::Open(path));
  return file->Read(0, file->size());
}

absl::Status ReplaceWithCopy(const std::string& path, const std::string& from) {
  constexpr uint64_t kCopyBlock = 1 << 20;
  PARLEY_ASSIGN_OR_RETURN(const auto source, FileReader::Open(from));
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileReplacer::Create(path));
  for (uint64_t at = 0; at < source->size(); at += kCopyBlock) {
    PARLEY_ASSIGN_OR_RETURN(
        const std::string block,
        source->Read(at, std::min(kCopyBlock, source->size() - at)));
    PARLEY_RETURN_IF_ERROR(file->Write(block));
  }
  return file->Commit();
}

absl::Status ReplaceFile(const std::string& path, absl::string_view text) {
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileReplacer::Create(path));
  PARLEY_RETURN_IF_ERROR(file->Write(text));
  return file->Commit();
}

}  // namespace parley

// Files as all that must not be lost needs them: read at an offset; replaced by
// one that was written beside it and is whole; or appended to.
#ifndef PARLEY_COMMON_FILES_FILE_IO_H_
#define PARLEY_COMMON_FILES_FILE_IO_H_

#include <sys/types.h>

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace parley {

class Fence;

// Numbers lie little-endian in both formats, and are read and written as they
// lie in memory.
static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__);

// The calls by which files are written here, as POSIX has them: -1, and errno
// says why. A test puts a disk in their place that is full, fails, or forgets
// what was not synced. Thread-safe.
class Disk {
 public:
  virtual ~Disk() = default;
  virtual int Open(const std::string& path, int flags);
  virtual ssize_t Write(int fd, const char* data, size_t bytes);
  virtual int Sync(int fd);  // a file, or the names in a folder
  virtual int Rename(const std::string& from, const std::string& to);
};

// Borrowed; null: the machine's own again.
void SetDisk(Disk* disk);
Disk& TheDisk();

// What errno says: "cannot WHAT PATH: ...".
absl::Status FileError(absl::string_view what, const std::string& path);

// Whether FileError said that there is no room, or no more of somebody's share:
// the same may succeed later.
bool IsDiskFull(const absl::Status& status);

// Does `write`, and again while the disk is full, which the log tells. `wait`
// takes a while in between; it returns false to give up.
absl::Status WriteWhenThereIsRoom(absl::FunctionRef<absl::Status()> write,
                                  absl::FunctionRef<bool()> wait);

// Makes the folder, and those above it, where they are missing. What is there
// already is left as it is.
absl::Status MakeFolders(const std::string& path);

// Waits until the names in the folder are on the disk: of what was made,
// renamed or removed there. Empty: where the program was started.
absl::Status SyncFolder(const std::string& path);

// Gives a damaged file the first free name PATH.damaged-N, which it returns.
// Its own is now free to be replaced or removed: where the file system has
// links it stays until then, so that a crash leaves no gap.
absl::StatusOr<std::string> SetAside(const std::string& path);

// As unlink(2) and rename(2), but subject to a Fence. Under one, only files can
// be renamed, and that needs hard links.
absl::Status RemoveFile(const std::string& path);
absl::Status RenameFile(const std::string& from, const std::string& to);

// Returns the names of the entries of `folder`, or none if it does not exist.
absl::StatusOr<std::vector<std::string>> ListFolderEntries(
    const std::string& folder);

// Writes all of `bytes`. Errors name `path`.
absl::Status WriteFully(int fd, const std::string& path,
                        absl::string_view bytes);

// Locks the file for the rest of this process, also across exec, but not for
// its children. If another process has it, returns AlreadyExists with a message
// that `what` is already running.
absl::Status LockUntilExit(const std::string& path, absl::string_view what);

// Keeps a folder to one program, on all machines that see it, while it lives.
class FolderLock {
 public:
  // Makes the folder. FailedPrecondition: somebody has it, and who that is. Any
  // code of the file system.
  static absl::StatusOr<std::unique_ptr<FolderLock>> Take(
      const std::string& folder);
  ~FolderLock();
  FolderLock(const FolderLock&) = delete;
  FolderLock& operator=(const FolderLock&) = delete;

  // Returns the term of the Fence under which the folder was last locked, or 0.
  // A later term overrides such a lock, whose owner may be paused for good.
  static int64_t TermOfOwner(const std::string& folder);
  // Describes the process that has locked the folder, or returns an empty
  // string. A caller that is paused in here does not hinder the owner of a
  // Fence.
  static std::string Holder(const std::string& folder);

 private:
  FolderLock() = default;

  int folder_ = -1;
  int file_ = -1;
};

// Owns the descriptor. Thread-safe: it has no position.
class FileReader {
 public:
  // Any code of the file system; InvalidArgument where it is no plain file, or
  // a symbolic link that is not to be followed.
  static absl::StatusOr<std::unique_ptr<FileReader>> Open(
      const std::string& path, bool follow_link = true);
  // One that a run names: it must lie in the data root (data_root.h).
  static absl::StatusOr<std::unique_ptr<FileReader>> OpenData(
      const std::string& path);
  ~FileReader();
  FileReader(const FileReader&) = delete;
  FileReader& operator=(const FileReader&) = delete;

  const std::string& path() const { return path_; }
  uint64_t size() const { return size_; }  // in bytes, when opened

  // Fills out[0, bytes). DataLoss where the file ends before.
  absl::Status Read(uint64_t offset, char* out, uint64_t bytes) const;
  absl::StatusOr<std::string> Read(uint64_t offset, uint64_t bytes) const;

  // Where the last whole line ends; 0: there is none.
  absl::StatusOr<uint64_t> EndOfLastLine() const;

  // InvalidArgument: the file's name, then `what` is wrong with it.
  absl::Status Invalid(absl::string_view what) const;

 private:
  FileReader(std::string path, int fd, uint64_t size);
  // Takes what open() returned for `path`.
  static absl::StatusOr<std::unique_ptr<FileReader>> Of(const std::string& path,
                                                        int fd);

  const std::string path_;
  const int fd_;
  const uint64_t size_;
};

// Writes "PATH.part", or a file of the Fence, and renames it to PATH at the
// end, so that nobody sees half a file. If root replaces a user's file in that
// user's folder, its owner stays. Removes it when destroyed before Commit.
// Thread-compatible.
class FileReplacer {
 public:
  static absl::StatusOr<std::unique_ptr<FileReplacer>> Create(
      const std::string& path);
  ~FileReplacer();
  FileReplacer(const FileReplacer&) = delete;
  FileReplacer& operator=(const FileReplacer&) = delete;

  absl::Status Write(absl::string_view bytes);
  uint64_t written() const { return written_; }
  // The last call: renames what is synced, and syncs the new name. Not
  // `durable`: a power failure may leave an earlier file, or a torn one.
  absl::Status Commit(bool durable = true);

 private:
  FileReplacer(std::string path, std::string part, int fd);

  const std::string path_;
  const std::string part_;
  const int fd_;
  uint64_t written_ = 0;
  bool committed_ = false;
};

// Adds to the end of a file. Owns the descriptor. Sync may come from any
// thread, the other calls from one at a time.
class FileAppender {
 public:
  // Makes the file where it is missing.
  static absl::StatusOr<std::unique_ptr<FileAppender>> Open(
      const std::string& path);
  ~FileAppender();
  FileAppender(const FileAppender&) = delete;
  FileAppender& operator=(const FileAppender&) = delete;

  uint64_t size() const { return size_; }
  // Cuts off what stands behind `size`.
  absl::Status Cut(uint64_t size);
  // All of it is in the file when it returns, or nothing; not yet on the disk.
  absl::Status Append(absl::string_view bytes);
  // Waits until all that was appended is on the disk.
  absl::Status Sync();

 private:
  FileAppender(std::string path, int fd, uint64_t size);

  const std::string path_;
  const Fence* const fence_;  // May be null.
  const int fd_;
  uint64_t size_;
  bool torn_ = false;  // there is more in the file, which has to go
};

// Writes `text` to the file, whole or not at all.
absl::Status ReplaceFile(const std::string& path, absl::string_view text);

// The same with the contents of the file `from`, which may be `path` itself.
absl::Status ReplaceWithCopy(const std::string& path, const std::string& from);

// Returns the file's contents, or the errors of FileReader.
absl::StatusOr<std::string> ReadWhole(const std::string& path);

}  // namespace parley

#endif  // PARLEY_COMMON_FILES_FILE_IO_H_

// A disk that is full, fails, or forgets what was not synced.
#ifndef PARLEY_TESTS_SUPPORT_FAULTY_DISK_H_
#define PARLEY_TESTS_SUPPORT_FAULTY_DISK_H_

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <functional>
#include <limits>
#include <map>
#include <sstream>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/mutex.h"
#include "common/files/file_io.h"

namespace parley {

// Takes the machine's disk's place while it lives, on top of it. What lies in
// `folder` at the beginning counts as synced. Thread-safe, but for
// PowerFailure.
class FaultyDisk final : public Disk {
 public:
  explicit FaultyDisk(std::string folder) : folder_(std::move(folder)) {
    Remember(folder_);
    SetDisk(this);
  }
  ~FaultyDisk() override {
    SetDisk(nullptr);
    Forget();
  }
  FaultyDisk(const FaultyDisk&) = delete;
  FaultyDisk& operator=(const FaultyDisk&) = delete;

  // So many bytes can still be written to files whose path has `part` in it.
  void SetRoom(int64_t bytes, std::string part = "") {
    MutexLock lock(mu_);
    room_ = bytes;
    limited_ = std::move(part);
  }
  void MakeRoom() { SetRoom(std::numeric_limits<int64_t>::max()); }
  // Calls on files whose path has `part` in it get `error`; 0: no more.
  void Fail(std::string part, int error) {
    MutexLock lock(mu_);
    failing_ = std::move(part);
    error_ = error;
  }

  // Called before each call, and in the middle of each write, with the path.
  void SetWatcher(std::function<void(const std::string&)> watcher) {
    watcher_ = std::move(watcher);
  }

  // Makes `to` what a program that is killed now leaves of `from`, both within
  // the folder. Which of it is synced is as before.
  void CopyWritten(const std::string& from, const std::string& to) {
    MutexLock lock(mu_);
    std::map<ino_t, ino_t> copies;
    CopyOne(from, to, &copies);
    for (const auto& [original, copy] : copies) {
      for (auto& [name, entry] : synced_[copy].names) {
        if (copies.contains(entry)) entry = copies[entry];
      }
    }
  }

  // Makes `to` what a power failure leaves of `from`: the files whose names
  // were synced, with the bytes that were.
  void CopySynced(const std::string& from, const std::string& to) {
    {
      MutexLock lock(mu_);
      RestoreOne(InodeOf(from), to);
    }
    Remember(to);
  }

  // The same in its place. Nobody may have the files open to write.
  void PowerFailure() {
    const std::string after = folder_ + ".after";
    std::filesystem::remove_all(after);
    CopySynced(folder_, after);
    std::filesystem::remove_all(folder_);
    std::filesystem::rename(after, folder_);
    Forget();
    Remember(folder_);
  }

  int Open(const std::string& path, int flags) override {
    if (watcher_) watcher_(path);
    return Fails(path) ? -1 : Disk::Open(path, flags);
  }
  ssize_t Write(int fd, const char* data, size_t bytes) override {
    const std::string path = PathOf(fd);
    if (Fails(path)) return -1;
    if (watcher_ && bytes > 1 && !halved_.exchange(true)) {
      bytes /= 2;  // the caller comes again for the rest
    } else {
      halved_ = false;
    }
    if (watcher_) watcher_(path);
    MutexLock lock(mu_);
    if (!absl::StrContains(path, limited_)) return Disk::Write(fd, data, bytes);
    if (room_ <= 0 && bytes > 0) {
      errno = ENOSPC;
      return -1;
    }
    const ssize_t written = Disk::Write(
        fd, data,
        static_cast<size_t>(std::min(static_cast<int64_t>(bytes), room_)));
    if (written > 0) room_ -= written;
    return written;
  }
  int Sync(int fd) override {
    const std::string path = PathOf(fd);
    if (watcher_) watcher_(path);
    if (Fails(path)) return -1;
    MutexLock lock(mu_);
    RememberOne(path);
    return 0;
  }
  int Rename(const std::string& from, const std::string& to) override {
    if (watcher_) watcher_(to);
    return Fails(to) ? -1 : Disk::Rename(from, to);
  }

 private:
  // Of a file or a folder as it was synced last. Kept open, so that no other
  // file gets its number.
  struct Synced {
    int hold = -1;
    bool is_folder = false;
    std::string bytes;
    std::map<std::string, ino_t> names;
  };

  static std::string PathOf(int fd) {
    return std::filesystem::read_symlink(absl::StrCat("/proc/self/fd/", fd));
  }
  static ino_t InodeOf(const std::string& path) {
    struct stat info = {};
    stat(path.c_str(), &info);
    return info.st_ino;
  }

  bool Fails(const std::string& path) {
    MutexLock lock(mu_);
    if (error_ == 0 || !absl::StrContains(path, failing_)) return false;
    errno = error_;
    return true;
  }

  void Remember(const std::string& path) {
    MutexLock lock(mu_);
    RememberOne(path);
    for (const auto& entry :
         std::filesystem::recursive_directory_iterator(path)) {
      RememberOne(entry.path());
    }
  }
  Synced& Hold(const std::string& path) REQUIRES(mu_) {
    Synced& synced = synced_[InodeOf(path)];
    if (synced.hold < 0) synced.hold = open(path.c_str(), O_RDONLY | O_CLOEXEC);
    synced.is_folder = std::filesystem::is_directory(path);
    return synced;
  }
  void RememberOne(const std::string& path) REQUIRES(mu_) {
    Synced& synced = Hold(path);
    if (!synced.is_folder) {
      std::ostringstream bytes;  // Iterators are slow without optimization.
      bytes << std::ifstream(path, std::ios::binary).rdbuf();
      synced.bytes = std::move(bytes).str();
      return;
    }
    synced.names.clear();
    for (const auto& entry : std::filesystem::directory_iterator(path)) {
      synced.names[entry.path().filename()] = InodeOf(entry.path());
      Hold(entry.path());  // its bytes, or names, are not synced by this
    }
  }
  void CopyOne(const std::filesystem::path& from,
               const std::filesystem::path& to, std::map<ino_t, ino_t>* copies)
      REQUIRES(mu_) {
    if (std::filesystem::is_directory(from)) {
      std::filesystem::create_directory(to);
      for (const auto& entry : std::filesystem::directory_iterator(from)) {
        CopyOne(entry.path(), to / entry.path().filename(), copies);
      }
    } else {
      std::filesystem::copy_file(from, to);
    }
    const auto original = synced_.find(InodeOf(from));
    Synced copy;
    if (original != synced_.end()) copy = original->second;
    copy.hold = -1;
    synced_[InodeOf(to)] = std::move(copy);
    Hold(to);
    copies->emplace(InodeOf(from), InodeOf(to));
  }
  void RestoreOne(ino_t inode, const std::string& to) REQUIRES(mu_) {
    const Synced& synced = synced_[inode];
    if (!synced.is_folder) {
      std::ofstream(to, std::ios::binary) << synced.bytes;
      return;
    }
    std::filesystem::create_directory(to);
    for (const auto& [name, entry] : synced.names) {
      RestoreOne(entry, absl::StrCat(to, "/", name));
    }
  }
  void Forget() {
    MutexLock lock(mu_);
    for (const auto& [inode, synced] : synced_) {
      if (synced.hold >= 0) close(synced.hold);
    }
    synced_.clear();
  }

  const std::string folder_;
  std::function<void(const std::string&)> watcher_;
  std::atomic<bool> halved_ = false;  // the last write, for the watcher
  Mutex mu_;
  int64_t room_ GUARDED_BY(mu_) = std::numeric_limits<int64_t>::max();
  std::string limited_ GUARDED_BY(mu_);
  std::string failing_ GUARDED_BY(mu_);
  int error_ GUARDED_BY(mu_) = 0;
  std::map<ino_t, Synced> synced_ GUARDED_BY(mu_);
};

}  // namespace parley

#endif  // PARLEY_TESTS_SUPPORT_FAULTY_DISK_H_

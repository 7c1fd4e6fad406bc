#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "common/base/clock.h"
#include "common/base/status_macros.h"
#include "common/files/fence.h"
#include "common/files/file_io.h"
#include "server/program/election.h"

namespace parley {
namespace {

class LockElection final : public Election {
 public:
  LockElection(const std::string& folder, absl::Duration duration)
      : path_(folder + kTermsFolder + "/lock"), duration_(duration) {}
  ~LockElection() override { Close(); }
  LockElection(const LockElection&) = delete;
  LockElection& operator=(const LockElection&) = delete;

  absl::StatusOr<std::string> Campaign() override {
    if (!HasCurrentFile()) {
      Close();
      // NFS forwards a lock to its server only if the file is open for writing.
      fd_ = open(path_.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644);
      if (fd_ < 0) return FileError("write", path_);
    }
    if (flock(fd_, LOCK_EX | LOCK_NB) == 0) return Renew();
    if (errno != EWOULDBLOCK) return FileError("lock", path_);
    const std::string record = ReadWhole(path_).value_or("");
    if (observed_.UnchangedFor("record " + record, clock_->Now()) >=
            duration_ &&
        HasCurrentFile() && unlink(path_.c_str()) != 0 && errno != ENOENT) {
      return FileError("remove", path_);
    }
    return "the process that has locked " + path_;
  }

  absl::Duration duration() const override { return duration_; }
  // The folder is the only arbiter, so the Fence tells a leader when to exit.
  absl::Duration renew_within() const override {
    return absl::InfiniteDuration();
  }

 private:
  bool HasCurrentFile() const {
    struct stat own = {}, current = {};
    return fd_ >= 0 && fstat(fd_, &own) == 0 &&
           stat(path_.c_str(), &current) == 0 && own.st_ino == current.st_ino;
  }

  absl::StatusOr<std::string> Renew() {
    const std::string record =
        absl::StrCat(absl::ToUnixNanos(clock_->Now()), "\n");
    // Closing a descriptor makes NFS send the data. Unlike fsync, it does not
    // wait for a local disk that is busy with a checkpoint.
    if (pwrite(fd_, record.data(), record.size(), 0) < 0 ||
        close(fcntl(fd_, F_DUPFD_CLOEXEC, 0)) != 0) {
      return FileError("write", path_);
    }
    return "";
  }

  void Close() {
    if (fd_ >= 0) close(std::exchange(fd_, -1));
  }

  const std::string path_;
  const absl::Duration duration_;
  const std::unique_ptr<Clock> clock_ = MakeRealClock();
  int fd_ = -1;
  ObservedRecord observed_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<Election>> MakeLockElection(
    const std::string& folder, absl::Duration duration) {
  PARLEY_RETURN_IF_ERROR(MakeFolders(folder + kTermsFolder));
  return std::make_unique<LockElection>(folder, duration);
}

}  // namespace parley

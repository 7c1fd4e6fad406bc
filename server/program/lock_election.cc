#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <cerrno>
#include <utility>

#include "common/base/status_macros.h"
#include "common/files/fence.h"
#include "common/files/file_io.h"
#include "server/program/election.h"

namespace parley {
namespace {

class LockElection final : public Election {
 public:
  LockElection(std::string path, int fd) : path_(std::move(path)), fd_(fd) {}
  ~LockElection() override { close(fd_); }
  LockElection(const LockElection&) = delete;
  LockElection& operator=(const LockElection&) = delete;

  absl::StatusOr<std::string> Campaign() override {
    if (flock(fd_, LOCK_EX | LOCK_NB) == 0) return "";
    if (errno != EWOULDBLOCK) return FileError("lock", path_);
    return "the process that has locked " + path_;
  }

  absl::Duration renew_every() const override { return absl::Seconds(2); }
  absl::Duration renew_within() const override { return absl::ZeroDuration(); }

 private:
  const std::string path_;
  const int fd_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<Election>> MakeLockElection(
    const std::string& folder) {
  PARLEY_RETURN_IF_ERROR(MakeFolders(folder + kTermsFolder));
  const std::string path = folder + kTermsFolder + "/lock";
  // NFS forwards a lock to its server only if the file is open for writing.
  const int fd = open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644);
  if (fd < 0) return FileError("write", path);
  return std::make_unique<LockElection>(path, fd);
}

}  // namespace parley

// The audit log: a record of who did what on a coordinator.
#ifndef PARLEY_SERVER_ACCESS_AUDIT_LOG_H_
#define PARLEY_SERVER_ACCESS_AUDIT_LOG_H_

#include <sys/stat.h>

#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "common/base/mutex.h"
#include "common/files/file_io.h"

namespace parley {

struct AuditEvent {
  std::string what;          // "joined", "refused", ...
  std::string name = {};     // in the caller's certificate
  std::string address = {};  // the caller's
  std::string run = {};
  std::string reason = {};
};

// Appends one JSON object per line to a file. Thread-safe.
class AuditLog {
 public:
  // Returns a file system error if the file cannot be opened.
  static absl::StatusOr<std::unique_ptr<AuditLog>> Open(
      const std::string& path);

  // Appends the event before returning. On failure, logs a warning; the next
  // successful write records how many events were lost.
  void Write(const AuditEvent& event);

  // Reopens the file if it was moved or truncated (logrotate). Write does too.
  void Follow();

 private:
  explicit AuditLog(std::string path) : path_(std::move(path)) {}
  absl::Status Reopen() REQUIRES(mu_);
  void FollowLocked() REQUIRES(mu_);

  const std::string path_;
  Mutex mu_;
  std::unique_ptr<FileAppender> file_ GUARDED_BY(mu_);
  struct stat opened_ GUARDED_BY(mu_) = {};
  bool astray_ GUARDED_BY(mu_) = false;  // the last reopen failed
  int64_t missing_ GUARDED_BY(mu_) = 0;  // events not written
};

}  // namespace parley

#endif  // PARLEY_SERVER_ACCESS_AUDIT_LOG_H_

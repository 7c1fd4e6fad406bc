#include "server/access/audit_log.h"

#include "absl/memory/memory.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"

namespace parley {
namespace {

std::string LineOf(const AuditEvent& event) {
  Json line = Json::Object();
  line.Set("time", absl::FormatTime("%Y-%m-%dT%H:%M:%E3SZ", absl::Now(),
                                    absl::UTCTimeZone()));
  line.Set("event", event.what);
  line.Set("name", event.name);
  line.Set("address", event.address);
  line.Set("run", event.run);
  line.Set("reason", event.reason);
  return absl::StrCat(line.ToString(), "\n");
}

}  // namespace

absl::StatusOr<std::unique_ptr<AuditLog>> AuditLog::Open(
    const std::string& path) {
  auto log = absl::WrapUnique(new AuditLog(path));
  MutexLock lock(log->mu_);
  PARLEY_RETURN_IF_ERROR(log->Reopen());
  return log;
}

absl::Status AuditLog::Reopen() {
  PARLEY_ASSIGN_OR_RETURN(file_, FileAppender::Open(path_));
  if (stat(path_.c_str(), &opened_) != 0) return FileError("write", path_);
  return absl::OkStatus();
}

void AuditLog::FollowLocked() {
  struct stat now;
  // Another size: it was copied and emptied in its place.
  if (stat(path_.c_str(), &now) == 0 && now.st_ino == opened_.st_ino &&
      now.st_dev == opened_.st_dev &&
      static_cast<uint64_t>(now.st_size) == file_->size()) {
    return;
  }
  const absl::Status opened = Reopen();
  if (!opened.ok() && !astray_) {
    LogWarning("cannot reopen the audit log; still writing to the moved file: ",
               opened.message());
  }
  astray_ = !opened.ok();
}

void AuditLog::Follow() {
  MutexLock lock(mu_);
  FollowLocked();
}

void AuditLog::Write(const AuditEvent& event) {
  MutexLock lock(mu_);
  FollowLocked();
  std::string lines;
  if (missing_ > 0) {
    lines = LineOf({.what = "missing",
                    .reason = absl::StrCat(
                        missing_, " earlier events could not be written")});
  }
  const absl::Status written =
      file_->Append(absl::StrCat(lines, LineOf(event)));
  if (written.ok()) {
    missing_ = 0;
  } else if (missing_++ == 0) {
    LogWarning("cannot write to the audit log; events are being lost: ",
               written.message());
  }
}

}  // namespace parley

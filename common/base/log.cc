#include "common/base/log.h"

#include <fcntl.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstdlib>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "common/base/log_line.h"
#include "common/base/mutex.h"
#include "common/base/visible_text.h"

namespace parley {
namespace {

std::atomic<int> log_fd = STDERR_FILENO;

struct LogFile {
  Mutex mu;
  std::string path GUARDED_BY(mu);  // empty: standard error
};
LogFile& File() {
  static auto* const file = new LogFile;
  return *file;
}

int OpenLog(const std::string& path) {
  return open(path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
}

}  // namespace

std::string LogLine(absl::Time when, LogLevel level, absl::string_view text) {
  constexpr const char* kNames[] = {"I", "W", "E"};
  return absl::StrCat(
      absl::FormatTime("%Y-%m-%d %H:%M:%E3S", when, absl::LocalTimeZone()), " ",
      kNames[static_cast<int>(level)], " ", VisibleText(text, "\n    "), "\n");
}

void Log(LogLevel level, absl::string_view text) {
  const std::string line = LogLine(absl::Now(), level, text);
  // One write a line keeps lines whole; there is no one to tell if it fails.
  [[maybe_unused]] const auto written =
      write(log_fd.load(), line.data(), line.size());
}

absl::Status LogToFile(const std::string& path) {
  const int fd = OpenLog(path);
  if (fd < 0) {
    return absl::ErrnoToStatus(errno, absl::StrCat("cannot write ", path));
  }
  LogFile& file = File();
  MutexLock lock(file.mu);
  file.path = path;
  const int old = log_fd.exchange(fd);
  if (old != STDERR_FILENO) close(old);
  return absl::OkStatus();
}

bool ReopenLog() {
  LogFile& file = File();
  std::string path;
  {
    MutexLock lock(file.mu);
    path = file.path;
  }
  if (path.empty()) return false;
  // In the place of the old one: other threads may be writing.
  const int fd = OpenLog(path);
  if (fd < 0 || dup3(fd, log_fd.load(), O_CLOEXEC) < 0) {
    LogError("cannot reopen the log file ", path, ": ", std::strerror(errno));
  }
  if (fd >= 0) close(fd);
  return true;
}

void Fatal(const char* file, int line, absl::string_view text) {
  Log(LogLevel::kError, absl::StrCat(file, ":", line, ": ", text));
  std::abort();
}

}  // namespace parley

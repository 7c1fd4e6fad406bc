// The coordinator's log of one run, in the run folder.
#ifndef PARLEY_SERVER_RUN_RUN_LOG_H_
#define PARLEY_SERVER_RUN_RUN_LOG_H_

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "common/base/log.h"
#include "common/files/file_io.h"

namespace parley {

inline constexpr char kLogFile[] = "log";

// Appends to an existing file, and never fails. Lines that cannot be written
// are counted, and the next successful write reports the count. Not
// thread-safe.
class RunLog {
 public:
  static constexpr uint64_t kMaxBytes = 10'000'000;

  // If the file would exceed `max_bytes`, it replaces PATH.1 and starts anew.
  explicit RunLog(std::string path, uint64_t max_bytes = kMaxBytes);

  // Replaces invalid UTF-8 with U+FFFD.
  void Add(absl::Time when, LogLevel level, absl::string_view text);

 private:
  absl::Status Open();
  absl::Status Append(const std::string& line);

  const std::string path_;
  const uint64_t max_bytes_;
  std::unique_ptr<FileAppender> file_;  // Null if opening failed.
  int64_t missing_ = 0;                 // Lines not written.
};

}  // namespace parley

#endif  // PARLEY_SERVER_RUN_RUN_LOG_H_

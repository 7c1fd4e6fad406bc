#include "server/run/run_log.h"

#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/log_line.h"
#include "common/base/status_macros.h"
#include "common/base/utf8.h"

namespace parley {

RunLog::RunLog(std::string path, uint64_t max_bytes)
    : path_(std::move(path)), max_bytes_(max_bytes) {
  (void)Open();  // the first line tries again
}

absl::Status RunLog::Open() {
  PARLEY_ASSIGN_OR_RETURN(auto file, FileAppender::Open(path_));
  // A power failure may have torn the last line.
  PARLEY_ASSIGN_OR_RETURN(const auto reader, FileReader::Open(path_));
  PARLEY_ASSIGN_OR_RETURN(const uint64_t end, reader->EndOfLastLine());
  if (end < file->size()) PARLEY_RETURN_IF_ERROR(file->Cut(end));
  file_ = std::move(file);
  return absl::OkStatus();
}

absl::Status RunLog::Append(const std::string& line) {
  if (file_ != nullptr && file_->size() > 0 &&
      file_->size() + line.size() > max_bytes_) {
    if (!RenameFile(path_, absl::StrCat(path_, ".1")).ok()) {
      PARLEY_RETURN_IF_ERROR(file_->Cut(0));
    } else {
      file_.reset();
    }
  }
  if (file_ == nullptr) PARLEY_RETURN_IF_ERROR(Open());
  return file_->Append(line);
}

void RunLog::Add(absl::Time when, LogLevel level, absl::string_view text) {
  std::string lines;
  if (missing_ > 0) {
    lines = LogLine(
        when, LogLevel::kWarning,
        absl::StrCat(missing_,
                     " earlier lines could not be written to this log"));
  }
  lines += LogLine(when, level, ToUtf8(text));
  if (Append(lines).ok()) {
    missing_ = 0;
  } else {
    ++missing_;
  }
}

}  // namespace parley

// Formats log lines, for code that writes its own log.
#ifndef PARLEY_COMMON_BASE_LOG_LINE_H_
#define PARLEY_COMMON_BASE_LOG_LINE_H_

#include <string>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "common/base/log.h"

namespace parley {

// Returns "2026-01-31 23:59:59.123 W text\n", in local time. Further lines of
// `text` are indented, so that untrusted text cannot forge a log line.
std::string LogLine(absl::Time when, LogLevel level, absl::string_view text);

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_LOG_LINE_H_

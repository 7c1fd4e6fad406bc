// Limits the log lines that a remote party can cause.
#ifndef PARLEY_COMMON_BASE_LOG_BUDGET_H_
#define PARLEY_COMMON_BASE_LOG_BUDGET_H_

#include <string>

#include "absl/time/time.h"

namespace parley {

// Not thread-safe.
class LogBudget {
 public:
  static constexpr int kLinesAMinute = 6000;

  // Returns whether to log `line`. Appends a notice to a minute's last line.
  bool Take(absl::Time now, std::string* line) {
    if (now >= since_ + absl::Minutes(1)) {
      since_ = now;
      lines_ = 0;
    }
    if (lines_ >= kLinesAMinute) return false;
    if (++lines_ == kLinesAMinute) {
      *line += "; suppressing further log lines for up to a minute";
    }
    return true;
  }

 private:
  absl::Time since_ = absl::InfinitePast();
  int lines_ = 0;
};

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_LOG_BUDGET_H_

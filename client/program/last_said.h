// A log sink that remembers its last line, as the client's current status.
#ifndef PARLEY_CLIENT_PROGRAM_LAST_SAID_H_
#define PARLEY_CLIENT_PROGRAM_LAST_SAID_H_

#include <functional>
#include <string>

#include "absl/strings/string_view.h"
#include "common/base/log.h"
#include "common/base/mutex.h"

namespace parley {

// Thread-safe.
class LastSaid {
 public:
  // The returned function borrows this object.
  std::function<void(LogLevel, absl::string_view)> log() {
    return [this](LogLevel level, absl::string_view text) {
      Log(level, text);
      MutexLock lock(mu_);
      text_ = std::string(text);
    };
  }
  std::string text() {
    MutexLock lock(mu_);
    return text_;
  }

 private:
  Mutex mu_;
  std::string text_ GUARDED_BY(mu_);
};

}  // namespace parley

#endif  // PARLEY_CLIENT_PROGRAM_LAST_SAID_H_

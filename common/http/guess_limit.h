// Rate-limits failed logins.
#ifndef PARLEY_COMMON_HTTP_GUESS_LIMIT_H_
#define PARLEY_COMMON_HTTP_GUESS_LIMIT_H_

#include <map>
#include <string>

#include "absl/time/time.h"

namespace parley {

// Blocks an address after kMostGuesses failures within kWindow, until that
// window ends. An IPv6 /64 counts as one address, because a host usually
// controls all of it. Thread-compatible.
class GuessLimit {
 public:
  static constexpr int kMostGuesses = 10;
  static constexpr absl::Duration kWindow = absl::Minutes(1);
  static constexpr size_t kMostAddresses = 1000;  // tracked at once

  // Returns how long `address` must wait, or zero if it may try now.
  absl::Duration WaitOf(const std::string& address, absl::Time now) const;
  void AddWrong(const std::string& address, absl::Time now);

  size_t size() const { return wrong_.size(); }

 private:
  struct Guesses {
    absl::Time since;
    int count = 0;
  };
  std::map<std::string, Guesses> wrong_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_HTTP_GUESS_LIMIT_H_

// The clients that have disconnected and not yet reconnected.
#ifndef PARLEY_SERVER_RUN_ABSENTEES_H_
#define PARLEY_SERVER_RUN_ABSENTEES_H_

#include <cstddef>
#include <map>
#include <set>
#include <string>

#include "absl/time/time.h"

namespace parley {

// Not thread-safe.
class Absentees {
 public:
  // A client that is disconnected for longer is forgotten.
  static constexpr absl::Duration kRemembered = absl::Minutes(1);

  void Add(const std::string& client, absl::Time now);
  void Remove(const std::string& client) { since_.erase(client); }
  std::set<std::string> Names(absl::Time now) const;

 private:
  std::map<std::string, absl::Time> since_;
  size_t clean_at_ = 64;  // The size at which old entries are removed.
};

}  // namespace parley

#endif  // PARLEY_SERVER_RUN_ABSENTEES_H_

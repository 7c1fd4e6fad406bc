// Rate-limits the logging of repeated refusals.
#ifndef PARLEY_SERVER_ACCESS_REFUSAL_COUNT_H_
#define PARLEY_SERVER_ACCESS_REFUSAL_COUNT_H_

#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "common/base/mutex.h"

namespace parley {

// Thread-safe.
class RefusalCount {
 public:
  // This many refusals of one source are logged in a minute.
  static constexpr int kPerMinute = 20;
  // Refusals with a new reason are logged up to this higher limit.
  static constexpr int kDistinctPerMinute = 200;

  // The name in a certificate, or the host of a caller that has none.
  struct Source {
    std::string name = {}, host = {};
    auto operator<=>(const Source&) const = default;
  };

  // Returns whether to log this refusal. Otherwise it is counted.
  bool Add(const Source& source, absl::string_view reason, absl::Time now) {
    MutexLock lock(mu_);
    const bool fits = of_.size() < kMaxSources || of_.contains(source);
    Minute& minute = of_[fits ? source : Source()];
    if (minute.logged == 0) minute.begin = now;
    const bool is_new =
        minute.logged < kDistinctPerMinute &&
        minute.reasons.insert(std::hash<std::string>()(std::string(reason)))
            .second;
    const bool log = is_new || minute.logged < kPerMinute;
    ++(log ? minute.logged : minute.omitted);
    return log;
  }

  // Closes the minutes that are over at `now`, and returns how many refusals
  // were only counted in them. Call it regularly.
  std::vector<std::pair<Source, int64_t>> TakeOmitted(absl::Time now) {
    MutexLock lock(mu_);
    std::vector<std::pair<Source, int64_t>> counts;
    std::erase_if(of_, [&](const auto& entry) {
      const Minute& minute = entry.second;
      if (now - minute.begin < absl::Minutes(1)) return false;
      if (minute.omitted > 0) counts.emplace_back(entry.first, minute.omitted);
      return true;
    });
    return counts;
  }

 private:
  static constexpr size_t kMaxSources = 10000;  // Further ones share a count.
  struct Minute {
    absl::Time begin;
    int64_t logged = 0, omitted = 0;
    std::set<size_t> reasons;  // hashes
  };

  Mutex mu_;
  std::map<Source, Minute> of_ GUARDED_BY(mu_);
};

}  // namespace parley

#endif  // PARLEY_SERVER_ACCESS_REFUSAL_COUNT_H_

// Notices that the training loop of a connected site has stopped making steps.
#ifndef PARLEY_SERVER_RUN_STEP_WATCH_H_
#define PARLEY_SERVER_RUN_STEP_WATCH_H_

#include <algorithm>
#include <map>
#include <optional>
#include <string>

#include "absl/time/time.h"
#include "parley/v1/admin.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Evaluations and checkpoints also pause a loop, so its limit follows from the
// pauses that have ended. The sites' heartbeats drive it. Not thread-safe.
class StepWatch {
 public:
  explicit StepWatch(const v1::RunConfig& config);

  // The site should be training. A `position` that has changed shows a step.
  void OnWorking(const std::string& site, std::optional<double> position,
                 absl::Time now);
  // The site has done its work, or is waiting for others.
  void OnWaiting(const std::string& site, absl::Time now);
  void Forget(const std::string& site) { sites_.erase(site); }

  // Returns whether the run should go on without the site, if it can.
  bool HasStalled(const std::string& site, absl::Time now) const;
  // Returns since when the site has made no step, if that is unusually long.
  std::optional<std::string> Silence(const std::string& site,
                                     absl::Time now) const;
  // Marks those sites as stalled.
  void Describe(absl::Time now, v1::RunStatus& status) const;

 private:
  struct Step {
    std::optional<double> position;
    absl::Time time;
  };
  absl::Duration Limit() const { return std::max(least_, 2 * longest_); }
  absl::Duration PauseOf(const std::string& site, absl::Time now) const;

  const absl::Duration least_;
  const bool has_deadline_;  // It takes the place of the default limit.
  std::map<std::string, Step> sites_;
  // The longest pause of each hour of the last day, and of them all.
  std::map<int64_t, absl::Duration> pauses_;
  absl::Duration longest_;
  const absl::Duration heartbeat_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_RUN_STEP_WATCH_H_

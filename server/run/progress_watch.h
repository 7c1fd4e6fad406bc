// The one deadline on the progress of a run whose members are connected.
#ifndef PARLEY_SERVER_RUN_PROGRESS_WATCH_H_
#define PARLEY_SERVER_RUN_PROGRESS_WATCH_H_

#include <cstdint>
#include <string>

#include "absl/time/time.h"
#include "parley/v1/run.pb.h"

namespace parley {

// A run is idle while no round ends and no member works. The watch escalates
// after each period of idleness, and starts over once the run gets further than
// it has ever been. Work only postpones the next action, so a run that keeps
// repeating the same rounds steps aside too. Pure, and not thread-safe.
class ProgressWatch {
 public:
  enum class Action {
    kNone,
    kRemind,  // Say what is awaited, and repeat what the members were told.
    kGoBack,  // Return to the last state that all members have.
    kGiveUp,  // End the run so that it can be resumed.
  };

  explicit ProgressWatch(const v1::RunConfig& config);

  // `position` is any measure that grows as the run advances.
  void OnPosition(int64_t position, absl::Time now);
  // A member is working, or the run waits for something that has a deadline.
  void OnWork(absl::Time now) { idle_since_ = now; }
  // Returns what is due. The caller must carry it out.
  Action Poll(absl::Time now);

  // Returns whether the run has been idle for limits.unfit_seconds. Poll waits
  // for the end of a period too, because work shows only in heartbeats.
  bool IsOverdue(absl::Time now) const {
    return idle_ + (now - idle_since_) >= limit_;
  }
  // Returns whether the next run of a queue should start beside this one.
  bool steps_aside() const { return periods_ >= kPeriodsToStepAside; }
  // Returns the beginning of a message, such as "no progress for 1m20s".
  std::string Describe(absl::Time now) const;

 private:
  static constexpr int kPeriodsToStepAside = 3;

  absl::Duration Period() const;

  const absl::Duration shortest_period_;
  const absl::Duration limit_;
  int64_t position_ = -1;
  absl::Time advanced_at_ = absl::InfiniteFuture();
  absl::Time idle_since_ = absl::InfiniteFuture();
  absl::Duration round_time_;  // Of the latest round that was not interrupted.
  absl::Duration idle_;        // In all periods since the last advance.
  int periods_ = 0;
};

}  // namespace parley

#endif  // PARLEY_SERVER_RUN_PROGRESS_WATCH_H_

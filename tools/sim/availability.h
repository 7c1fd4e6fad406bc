// When simulated devices can take part, and how they fail.
#ifndef PARLEY_TOOLS_SIM_AVAILABILITY_H_
#define PARLEY_TOOLS_SIM_AVAILABILITY_H_

#include <cstdint>

#include "absl/time/time.h"

namespace parley {

// How simulated gossip peers, or devices with cohort.check_in_seconds, behave.
struct DeviceBehaviour {
  // The mean share of the day for which a device is available, in (0, 1].
  double availability = 1;
  // The probability that a selected device vanishes while it trains, or that a
  // peer is unreachable in a round.
  double dropout = 0;
  // What a device of average speed needs to train, besides its steps.
  absl::Duration train_time = absl::ZeroDuration();
};

// One device's daily period of availability. Its length is uniform around the
// mean, down to a tenth of it. Its middle is normal around 3:00 with a
// deviation of 5 hours, so several times as many devices are available at
// night.
class DailyWindow {
 public:
  DailyWindow(uint64_t seed, int64_t device, double mean_share);

  // Returns the first time from `time` on at which the device is available.
  absl::Time NextAvailable(absl::Time time) const;
  // Returns the end of the period that `time` lies in, or InfiniteFuture.
  absl::Time AvailableUntil(absl::Time time) const;

  double share() const { return absl::FDivDuration(length_, absl::Hours(24)); }

 private:
  absl::Duration SinceOpening(absl::Time time) const;

  absl::Duration opens_;  // After midnight; virtual time begins at midnight.
  absl::Duration length_;
};

}  // namespace parley

#endif  // PARLEY_TOOLS_SIM_AVAILABILITY_H_

// Decides when each device checks in again: pace steering, after Bonawitz et
// al. 2019, "Towards Federated Learning at Scale", section 2.3.
#ifndef PARLEY_SERVER_ROUND_FLEET_RETURN_SCHEDULE_H_
#define PARLEY_SERVER_ROUND_FLEET_RETURN_SCHEDULE_H_

#include <algorithm>
#include <cstdint>

#include "absl/time/time.h"
#include "common/base/random.h"

namespace parley {

// Books returns one after another, kSurplus times as fast as rounds use
// devices. So a small fleet returns soon, and a large one no more often than it
// is needed, without an estimate of its size. Once the bookings reach the
// longest absence, further devices are spread over its second half.
// Not thread-safe.
class ReturnSchedule {
 public:
  // Allows for devices that are not available at their time, and leaves a
  // choice among the others.
  static constexpr int kSurplus = 4;

  // `cohort` is the number of devices that a round selects.
  ReturnSchedule(absl::Duration longest, int32_t cohort, Rng jitter);

  // These two measure how quickly rounds use devices.
  void OnRoundBegun(absl::Time now) { begun_at_ = std::min(begun_at_, now); }
  void OnRoundEnded(absl::Time now, int32_t released);

  // Both return an absence that is positive and at most the longest. The second
  // is for a device that is not needed any more.
  absl::Duration Book(absl::Time now);
  absl::Duration Postpone();

  absl::Duration longest() const { return longest_; }

 private:
  const absl::Duration longest_;
  const int32_t cohort_;
  Rng jitter_;
  absl::Duration per_device_;  // A moving average of a round's time per device.
  absl::Time begun_at_ = absl::InfiniteFuture();  // Of the open round.
  absl::Time booked_until_ = absl::InfinitePast();
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_FLEET_RETURN_SCHEDULE_H_

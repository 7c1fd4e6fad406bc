// Remembers between two starts of `parley-client --once` when the device is
// due.
#ifndef PARLEY_CLIENT_PROGRAM_NEXT_CHECK_IN_H_
#define PARLEY_CLIENT_PROGRAM_NEXT_CHECK_IN_H_

#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "client/session/check_in_pace.h"

namespace parley {

struct NextCheckIn {
  absl::Duration wait = absl::ZeroDuration();  // Zero if the device is due.
  CheckInPace pace = {};
  absl::Time left = absl::UnixEpoch();  // The end of the previous check-in.
};

// The device is due if `state_folder` has no such record, if the record is
// damaged, or if the clock has been set back since it was written.
NextCheckIn ReadNextCheckIn(const std::string& state_folder, absl::Time now);

// Records that the device has gone away `now`.
absl::Status WriteNextCheckIn(const std::string& state_folder, absl::Time now,
                              const CheckInPace& pace);

// Returns whether a new day has begun for the device since `earlier`. Each name
// has a midnight of its own, so that daily work is spread over the day.
bool IsNewDay(const std::string& name, absl::Time earlier, absl::Time now);

}  // namespace parley

#endif  // PARLEY_CLIENT_PROGRAM_NEXT_CHECK_IN_H_

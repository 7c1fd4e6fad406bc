// What a device knows about when to check in.
#ifndef PARLEY_CLIENT_SESSION_CHECK_IN_PACE_H_
#define PARLEY_CLIENT_SESSION_CHECK_IN_PACE_H_

#include "absl/time/time.h"

namespace parley {

// Both are zero until a coordinator has treated the client as a device.
struct CheckInPace {
  absl::Duration longest = absl::ZeroDuration();  // cohort.check_in_seconds
  absl::Duration absence = absl::ZeroDuration();  // The latest.
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_CHECK_IN_PACE_H_

// Devices, which check in and leave instead of staying connected (FORMAT.md).
#ifndef PARLEY_COMMON_WIRE_CHECK_IN_H_
#define PARLEY_COMMON_WIRE_CHECK_IN_H_

#include "absl/algorithm/container.h"
#include "common/wire/offer.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// In Register.features, of a client that follows Goodbye.return_after_ms.
inline constexpr char kCheckInFeature[] = "check_in";

// Returns whether a run with cohort.check_in_seconds treats the client as a
// device. All other clients stay connected.
inline bool IsDevice(const v1::Register& client) {
  return absl::c_linear_search(client.features(), kCheckInFeature) &&
         absl::c_linear_search(client.kinds(), v1::TRAIN) &&
         !absl::c_linear_search(client.features(), kReviewsFeature) &&
         client.datasets().empty() && client.apps().empty();
}

}  // namespace parley

#endif  // PARLEY_COMMON_WIRE_CHECK_IN_H_

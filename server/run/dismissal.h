// Marks the status of a session that ends with its run or coordinator. The
// audit log records every other error as a refusal.
#ifndef PARLEY_SERVER_RUN_DISMISSAL_H_
#define PARLEY_SERVER_RUN_DISMISSAL_H_

#include "absl/status/status.h"
#include "absl/strings/cord.h"
#include "absl/strings/string_view.h"

namespace parley {

inline constexpr char kDismissalPayload[] = "parley/dismissal";

// Returns an Unavailable status for SessionSink::Close.
inline absl::Status Dismissal(absl::string_view reason) {
  absl::Status status = absl::UnavailableError(reason);
  status.SetPayload(kDismissalPayload, absl::Cord());
  return status;
}

inline bool IsDismissal(const absl::Status& status) {
  return status.GetPayload(kDismissalPayload).has_value();
}

}  // namespace parley

#endif  // PARLEY_SERVER_RUN_DISMISSAL_H_

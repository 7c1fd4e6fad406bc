// What a driver needs for the effects SealSum and OpenSum.
#ifndef PARLEY_SERVER_ROUND_SUM_STORE_H_
#define PARLEY_SERVER_ROUND_SUM_STORE_H_

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/round/round_events.h"

namespace parley {

// Both methods block. Thread-compatible.
class SumStore {
 public:
  virtual ~SumStore() = default;

  // Writes `sum` and its aggregated payloads to the run's folder. Returns the
  // errors of the file system.
  virtual absl::Status Seal(const v1::SealedSum& sum) = 0;

  // Makes the payloads ready to be reported, and returns the tally. Returns
  // NotFound if a stored sum cannot be read, and DataLoss if it is invalid.
  virtual absl::StatusOr<Tally> Open(const effect::OpenSum& request) = 0;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_SUM_STORE_H_

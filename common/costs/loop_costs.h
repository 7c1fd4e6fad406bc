// The traffic and memory of a federated run with `loop`.
#ifndef PARLEY_COMMON_COSTS_LOOP_COSTS_H_
#define PARLEY_COMMON_COSTS_LOOP_COSTS_H_

#include "absl/status/status.h"
#include "common/costs/explain.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Fills in the traffic and the memory. `costs` already has the clients. A
// site's memory is what it needs beyond its own training.
absl::Status CountLoop(const v1::RunConfig& config, RunCosts& costs);

}  // namespace parley

#endif  // PARLEY_COMMON_COSTS_LOOP_COSTS_H_

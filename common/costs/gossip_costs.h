// The gossip part of ComputeCosts (explain.h).
#ifndef PARLEY_COMMON_COSTS_GOSSIP_COSTS_H_
#define PARLEY_COMMON_COSTS_GOSSIP_COSTS_H_

#include <cstdint>

#include "absl/status/status.h"
#include "common/costs/explain.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Fills in the gossip fields of *costs, excluding memory for data. Returns
// InvalidArgument if the peer count is unset or the graph cannot be built.
absl::Status CountGossip(const v1::RunConfig& config, int64_t model_bytes,
                         RunCosts* costs);

}  // namespace parley

#endif  // PARLEY_COMMON_COSTS_GOSSIP_COSTS_H_

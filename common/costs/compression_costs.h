// What wire.compress changes in a federated run's traffic.
#ifndef PARLEY_COMMON_COSTS_COMPRESSION_COSTS_H_
#define PARLEY_COMMON_COSTS_COMPRESSION_COSTS_H_

#include <cstdint>

#include "absl/status/status.h"
#include "common/costs/explain.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Adjusts `costs`, which are those of the same run without compression.
// `evaluations` is the number of evaluated rounds. Fails as ModelSpecOf does.
absl::Status CountCompression(const v1::RunConfig& config, int64_t evaluations,
                              RunCosts& costs);

}  // namespace parley

#endif  // PARLEY_COMMON_COSTS_COMPRESSION_COSTS_H_

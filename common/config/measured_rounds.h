// Selects the logarithmically spaced rounds at which diagnostics run.
#ifndef PARLEY_COMMON_CONFIG_MEASURED_ROUNDS_H_
#define PARLEY_COMMON_CONFIG_MEASURED_ROUNDS_H_

#include <cstdint>

#include "parley/v1/run.pb.h"

namespace parley {

// Returns whether `round` (1-based) is ceil(10^(j/per_decade)) for an integer j
// >= 0. This selects every early round, then `per_decade` rounds per factor of
// ten, including the powers of ten.
bool IsMeasured(int64_t round, int32_t per_decade);

// Returns true if a run that ends with `last_round` measures
// diagnostics.average_direction after `round`.
bool MeasuresAverageDirection(const v1::RunConfig& config, int64_t round,
                              int64_t last_round);

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_MEASURED_ROUNDS_H_

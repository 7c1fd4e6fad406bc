// What a validation's settings imply, also for the rules of run files.
#ifndef PARLEY_MODULES_STATISTICS_VALIDATION_RISKS_H_
#define PARLEY_MODULES_STATISTICS_VALIDATION_RISKS_H_

#include <algorithm>
#include <cstdint>

#include "parley/v1/run.pb.h"

namespace parley {

// Returns whether the predictions are probabilities of an event.
inline bool PredictsRisks(const v1::Validation& settings) {
  return !settings.numeric() &&
         (settings.time().empty() || settings.has_horizon());
}

// Returns the fewest rows that a site merges into one group. `site_min_rows` is
// its own threshold, and `pools` whether it waives that in a secure sum.
inline int64_t ValidationGroupRows(const v1::RunConfig& config,
                                   int64_t site_min_rows, bool pools) {
  if (!config.privacy().has_secure_sum())
    return std::max(site_min_rows, config.describe().min_rows());
  return pools ? 1 : std::max<int64_t>(site_min_rows, 1);
}

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_VALIDATION_RISKS_H_

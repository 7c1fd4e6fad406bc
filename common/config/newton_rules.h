// The rules of local.newton, and of the poisson and cox models.
#ifndef PARLEY_COMMON_CONFIG_NEWTON_RULES_H_
#define PARLEY_COMMON_CONFIG_NEWTON_RULES_H_

#include "common/config/complaints.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns whether the run trains, and does so with local.newton.
bool FitsExactly(const v1::RunConfig& config);

void CheckNewtonRules(const v1::RunConfig& config, Complaints& complaints);

// Returns InvalidArgument if an exact fit cannot have so many features.
absl::Status CheckFitSize(const v1::RunConfig& config, int64_t features);

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_NEWTON_RULES_H_

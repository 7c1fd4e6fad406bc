// The rules of local.newton, and of the poisson and cox models.
#ifndef PARLEY_MODULES_STATISTICS_RULES_NEWTON_RULES_H_
#define PARLEY_MODULES_STATISTICS_RULES_NEWTON_RULES_H_

#include "absl/status/status.h"
#include "common/config/complaints.h"
#include "parley/v1/run.pb.h"

namespace parley {

void CheckNewtonRules(const v1::RunConfig& config, Complaints& complaints);

// Returns InvalidArgument if an exact fit cannot have so many features.
absl::Status CheckFitSize(const v1::RunConfig& config, int64_t features);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_RULES_NEWTON_RULES_H_

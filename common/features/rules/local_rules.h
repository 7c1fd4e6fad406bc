// Validates a run's `local` section against its other fields, and the server's
// step-size schedule, which follows the same rules.
#ifndef PARLEY_COMMON_FEATURES_RULES_LOCAL_RULES_H_
#define PARLEY_COMMON_FEATURES_RULES_LOCAL_RULES_H_

#include "common/config/complaints.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Called by CheckRules (rules.h).
void CheckLocalRules(const v1::RunConfig& config, Complaints& complaints);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_RULES_LOCAL_RULES_H_

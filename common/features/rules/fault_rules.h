// The rules for simulated faults, and for the gossip that tolerates faults.
#ifndef PARLEY_COMMON_FEATURES_RULES_FAULT_RULES_H_
#define PARLEY_COMMON_FEATURES_RULES_FAULT_RULES_H_

#include <cstdint>

#include "absl/status/status.h"
#include "common/config/complaints.h"
#include "parley/v1/run.pb.h"

namespace parley {

// A part of CheckRules (rules.h), for `faults` and `gossip.clipped_gossip`.
void CheckFaultRules(const v1::RunConfig& config, Complaints& complaints);

// Returns InvalidArgument if the run has `faults`. Programs that run real
// clients call this, because only the simulator plays faults.
absl::Status CheckHasNoFaults(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_RULES_FAULT_RULES_H_

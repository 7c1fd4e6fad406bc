// Rules for wire.overlap.
#ifndef PARLEY_COMMON_FEATURES_RULES_OVERLAP_RULES_H_
#define PARLEY_COMMON_FEATURES_RULES_OVERLAP_RULES_H_

#include "common/config/complaints.h"
#include "parley/v1/run.pb.h"

namespace parley {

// `config` has its defaults filled in.
void CheckOverlapRules(const v1::RunConfig& config, Complaints& complaints);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_RULES_OVERLAP_RULES_H_

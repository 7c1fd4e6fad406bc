// The rules of a run with `loop`.
#ifndef PARLEY_COMMON_FEATURES_RULES_LOOP_RULES_H_
#define PARLEY_COMMON_FEATURES_RULES_LOOP_RULES_H_

#include "common/config/complaints.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Checks the values of `loop`, and the model that it is applied to. `config`
// has its defaults filled in.
void CheckLoopRules(const v1::RunConfig& config, Complaints& complaints);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_RULES_LOOP_RULES_H_

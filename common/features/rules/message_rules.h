// The rules of a run with `messages`.
#ifndef PARLEY_COMMON_FEATURES_RULES_MESSAGE_RULES_H_
#define PARLEY_COMMON_FEATURES_RULES_MESSAGE_RULES_H_

#include "common/config/complaints.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Refuses every setting that would have no effect, because the app runs the
// rounds. `config` has its defaults filled in.
void CheckMessageRules(const v1::RunConfig& config, Complaints& complaints);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_RULES_MESSAGE_RULES_H_

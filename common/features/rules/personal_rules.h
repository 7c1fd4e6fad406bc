// The rules for `personal` and `local.keep_optimizer_state`.
#ifndef PARLEY_COMMON_FEATURES_RULES_PERSONAL_RULES_H_
#define PARLEY_COMMON_FEATURES_RULES_PERSONAL_RULES_H_

#include "common/config/complaints.h"
#include "parley/v1/run.pb.h"

namespace parley {

// `config` has its defaults filled in. The names in personal.tensors are
// checked later, by MarkPersonalLayers, because the model may depend on the
// data.
void CheckPersonalRules(const v1::RunConfig& config, Complaints& complaints);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_RULES_PERSONAL_RULES_H_

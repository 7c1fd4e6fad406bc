// What model.trees demands of the other fields, besides its descriptor.
#ifndef PARLEY_COMMON_FEATURES_RULES_TREE_RULES_H_
#define PARLEY_COMMON_FEATURES_RULES_TREE_RULES_H_

#include "common/config/complaints.h"
#include "parley/v1/run.pb.h"

namespace parley {

void CheckTreeRules(const v1::RunConfig& config, Complaints& complaints);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_RULES_TREE_RULES_H_

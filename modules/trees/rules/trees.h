// What the survey needs to know about model.trees.
#ifndef PARLEY_MODULES_TREES_RULES_TREES_H_
#define PARLEY_MODULES_TREES_RULES_TREES_H_

#include "parley/v1/run.pb.h"

namespace parley {

// Returns whether the survey applies data.prepare.min_rows to a category's rows
// at all sites together, instead of at each site.
bool PoolsCategories(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_MODULES_TREES_RULES_TREES_H_

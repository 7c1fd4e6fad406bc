// The rows of the table of workloads, and the tests for single kinds. Outside
// the folders of the workloads, only the features' rules may use them.
#ifndef PARLEY_COMMON_CONFIG_WORKLOADS_KINDS_H_
#define PARLEY_COMMON_CONFIG_WORKLOADS_KINDS_H_

#include "common/config/workload.h"
#include "parley/v1/run.pb.h"

namespace parley {

#define PARLEY_ROW(name) Workload name##Workload();
PARLEY_WORKLOADS(PARLEY_ROW)
#undef PARLEY_ROW

// Returns whether the run has `describe` and no model.
bool DescribesOnly(const v1::RunConfig& config);

// Returns whether the run trains, and does so with local.newton.
bool FitsExactly(const v1::RunConfig& config);

// Returns whether the run trains model.trees.
bool GrowsTrees(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_WORKLOADS_KINDS_H_

// The rules of a run file's `describe`.
#ifndef PARLEY_COMMON_CONFIG_DESCRIBE_RULES_H_
#define PARLEY_COMMON_CONFIG_DESCRIBE_RULES_H_

#include "common/config/complaints.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns whether the run has `describe` and no model.
bool DescribesOnly(const v1::RunConfig& config);

// Returns whether the clients describe their own data. The coordinator
// describes data.train by itself.
bool ClientsDescribe(const v1::RunConfig& config);

void CheckDescribeRules(const v1::RunConfig& config, Complaints& complaints);

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_DESCRIBE_RULES_H_

// The rules of a run file's `describe`.
#ifndef PARLEY_MODULES_STATISTICS_RULES_DESCRIBE_RULES_H_
#define PARLEY_MODULES_STATISTICS_RULES_DESCRIBE_RULES_H_

#include "common/config/complaints.h"
#include "parley/v1/run.pb.h"

namespace parley {

void CheckDescribeRules(const v1::RunConfig& config, Complaints& complaints);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_RULES_DESCRIBE_RULES_H_

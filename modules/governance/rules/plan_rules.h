// The rules on the values in a study's plan.
#ifndef PARLEY_MODULES_GOVERNANCE_RULES_PLAN_RULES_H_
#define PARLEY_MODULES_GOVERNANCE_RULES_PLAN_RULES_H_

#include <string>

#include "common/config/complaints.h"
#include "parley/v1/run.pb.h"

namespace parley {

// `prefix` begins the path of each problem, such as "study.".
void CheckPlan(const v1::StudyPlan& plan, const std::string& prefix,
               Complaints& complaints);

// Checks the run's `study` and `purpose`.
void CheckPlanRules(const v1::RunConfig& config, Complaints& complaints);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_RULES_PLAN_RULES_H_

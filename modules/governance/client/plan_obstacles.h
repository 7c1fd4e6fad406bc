// Finds the parts of a study's plan that cannot work at this site.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_PLAN_OBSTACLES_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_PLAN_OBSTACLES_H_

#include <string>
#include <vector>

#include "client/session/session_driver.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns "SUBJECT: REASON." for each refusal that a run's options cannot
// avoid. They depend on no row, so the coordinator may get them.
std::vector<std::string> ObstaclesToPlan(const SessionDriverOptions& options,
                                         const v1::StudyPlan& plan);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_PLAN_OBSTACLES_H_

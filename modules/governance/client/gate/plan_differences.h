// Finds the persons whom two runs within a study's plan could single out, so
// that the administrator can decide about them once.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_PLAN_DIFFERENCES_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_PLAN_DIFFERENCES_H_

#include <string>

#include "client/session/run_data.h"
#include "modules/governance/client/gate/similar_runs.h"

namespace parley {

// Reads the data of the plan's data set with this name. If it cannot, for
// example because a query has yet to produce it, the result IsUnread.
SmallDifferences FindSmallDifferences(const RunData& data,
                                      const v1::StudyPlan& plan,
                                      const std::string& dataset);

// Such an entry stands for all that the site finds once it has the data.
inline bool IsUnread(const v1::SmallDifference& difference) {
  return difference.kind() == v1::SmallDifference::ROWS &&
         difference.persons().empty();
}

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_PLAN_DIFFERENCES_H_

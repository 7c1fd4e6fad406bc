// The words for a study's plan. None of the texts is escaped.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_PLAN_TEXT_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_PLAN_TEXT_H_

#include <string>
#include <vector>

#include "parley/v1/run.pb.h"

namespace parley {

struct PlanTerm {
  const char* label;
  std::vector<std::string> items;
};

// Returns all of the plan but its name, always with the same labels.
std::vector<PlanTerm> TermsOfPlan(const v1::StudyPlan& plan);

// Returns a sentence for each term that an amendment changes.
std::vector<std::string> ChangesOfPlan(const v1::StudyPlan& before,
                                       const v1::StudyPlan& after);

// Returns a run for each of the plan's kinds of analysis, which sends all that
// such a run can.
std::vector<v1::RunConfig> ExampleRunsOf(const v1::StudyPlan& plan);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_PLAN_TEXT_H_

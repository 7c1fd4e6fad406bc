// Reminds an analyst that a study's plan also limits what advice can be
// followed.
#ifndef PARLEY_MODULES_STATISTICS_CLI_PLAN_ADVICE_H_
#define PARLEY_MODULES_STATISTICS_CLI_PLAN_ADVICE_H_

#include <string>

#include "absl/strings/str_cat.h"
#include "common/base/warning.h"
#include "parley/v1/run.pb.h"
#include "tools/shared/event_printer.h"

namespace parley {

inline std::string AdviceOutsidePlan(const v1::StudyPlan& plan) {
  return absl::StrCat(
      "if you change the columns, the rows, the sites or the kind of analysis, "
      "the plan \"",
      plan.name(), "\" may need an amendment");
}

// Prints the reminder if a study's result has warnings, which give advice.
inline void WarnOfAdvice(const v1::StudyPlan& plan, const Warnings& warnings,
                         const EventPrinter& events) {
  if (plan.name().empty() || warnings.empty()) return;
  events.Warn(PrivateWarning("plan", plan.name(), AdviceOutsidePlan(plan)));
}

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_CLI_PLAN_ADVICE_H_

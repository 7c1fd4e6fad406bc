// Says which of the remedies that a message advises are outside a study's plan.
#ifndef PARLEY_MODULES_STATISTICS_CLI_PLAN_ADVICE_H_
#define PARLEY_MODULES_STATISTICS_CLI_PLAN_ADVICE_H_

#include <string>

#include "absl/strings/string_view.h"
#include "parley/v1/run.pb.h"
#include "tools/cli/coordinator/event_printer.h"

namespace parley {

// Returns a sentence to print after `text`, which is a refusal or a result. It
// is empty if there is no plan, or if all advice stays within it.
std::string AdviceOutsidePlan(const v1::StudyPlan& plan,
                              absl::string_view text);

// Prints that sentence as a warning.
void WarnOfAdvice(const v1::StudyPlan& plan, absl::string_view text,
                  const EventPrinter& events);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_CLI_PLAN_ADVICE_H_

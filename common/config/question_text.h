// A run's question in one line, for lists of runs and requests for approval.

#ifndef PARLEY_COMMON_CONFIG_QUESTION_TEXT_H_
#define PARLEY_COMMON_CONFIG_QUESTION_TEXT_H_

#include <string>

#include "parley/v1/run.pb.h"

namespace parley {

// Returns a text such as "Cox regression: Surv(months, died) ~ age", without
// the run's filter. The run need not be valid, and the text is not escaped.
std::string QuestionOf(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_QUESTION_TEXT_H_

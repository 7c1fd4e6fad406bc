// The program that asks the clients about their data before a run begins.
#ifndef PARLEY_SERVER_ALGORITHMS_SURVEY_H_
#define PARLEY_SERVER_ALGORITHMS_SURVEY_H_

#include <memory>

#include "server/round/round_context.h"
#include "server/round/round_program.h"

namespace parley {

// The program has the clients describe their data, if the run asks for that,
// and then completes `config` from a survey of their columns, if it needs one.
// It borrows both arguments.
std::unique_ptr<RoundProgram> MakeSurveyProgram(const v1::RunConfig& config,
                                                RoundContext* context);

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_SURVEY_H_

// The table of round programs.
#ifndef PARLEY_SERVER_ALGORITHMS_PROGRAMS_H_
#define PARLEY_SERVER_ALGORITHMS_PROGRAMS_H_

#include <memory>
#include <string>
#include <vector>

#include "server/round/round_context.h"
#include "server/round/round_program.h"

namespace parley {

// Returns the program that the run's configuration names. It borrows `context`.
std::unique_ptr<RoundProgram> MakeProgram(RoundContext* context);

// Returns the names of the model-sized tensors that the program keeps at the
// coordinator besides the model. They start as zeros and are checkpointed. An
// update has their payloads in this order, after the model's.
std::vector<std::string> StateTensorsOf(const v1::RunConfig& config);

// The program has the clients describe their data, if the run asks for that,
// and then completes `config` from a survey of their columns, if it needs one.
// It borrows both arguments.
std::unique_ptr<RoundProgram> MakeSurveyProgram(const v1::RunConfig& config,
                                                RoundContext* context);

// One for each file.
std::unique_ptr<RoundProgram> MakeMessagesProgram(RoundContext* context);
std::unique_ptr<RoundProgram> MakeEvaluationProgram(RoundContext* context);
std::unique_ptr<RoundProgram> MakeFedBuffProgram(RoundContext* context);
std::unique_ptr<RoundProgram> MakeScaffoldProgram(RoundContext* context);

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_PROGRAMS_H_

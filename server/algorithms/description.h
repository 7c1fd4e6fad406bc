// The program that asks the clients for a description of their data.
#ifndef PARLEY_SERVER_ALGORITHMS_DESCRIPTION_H_
#define PARLEY_SERVER_ALGORITHMS_DESCRIPTION_H_

#include <memory>

#include "server/round/round_context.h"
#include "server/round/round_program.h"

namespace parley {

// Returns `survey` if the run has no `describe`. Otherwise the result first
// asks all clients that can train, once they are enough, and writes
// description.json. It then ends a run without a model, continues as `survey`,
// or hands over if the run needs no survey. It borrows `config` and `context`.
std::unique_ptr<RoundProgram> WithDescription(
    std::unique_ptr<RoundProgram> survey, const v1::RunConfig& config,
    RoundContext* context);

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_DESCRIPTION_H_

// The secure sum (Bonawitz et al. 2017) as phases of any round program.
#ifndef PARLEY_SERVER_ALGORITHMS_SECURE_SECURE_PROGRAM_H_
#define PARLEY_SERVER_ALGORITHMS_SECURE_SECURE_PROGRAM_H_

#include <memory>

#include "server/round/round_context.h"
#include "server/round/round_program.h"

namespace parley {

// Returns `program` itself unless the run has privacy.secure_sum. Otherwise
// each of its phases that has a purpose becomes a secure sum: the phase's
// `check` and `accumulator` then get one answer for all clients together, and
// the round's record has that answer among its totals. It borrows `context`.
std::unique_ptr<RoundProgram> WithSecureSums(
    std::unique_ptr<RoundProgram> program, RoundContext* context);

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_SECURE_SECURE_PROGRAM_H_

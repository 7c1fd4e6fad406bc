// The coordinator's side of each workload.
#ifndef PARLEY_SERVER_ALGORITHMS_HOOKS_H_
#define PARLEY_SERVER_ALGORITHMS_HOOKS_H_

#include <memory>

#include "common/config/workloads/list.h"
#include "parley/v1/run.pb.h"
#include "server/algorithms/sums/inquiry.h"
#include "server/round/round_context.h"
#include "server/round/round_program.h"

namespace parley {

// The rows of the table. Each returns the program for the rounds of a run that
// does more than evaluate. It borrows `context`.
#define PARLEY_ROW(name) \
  std::unique_ptr<RoundProgram> Make##name##Program(RoundContext* context);
PARLEY_WORKLOADS(PARLEY_ROW)
#undef PARLEY_ROW

// A description can precede any workload. It borrows both arguments.
std::unique_ptr<Inquiry> MakeDescription(const v1::RunConfig& config,
                                         Outbox* out);
// The same, for a description that is a validation.
std::unique_ptr<Inquiry> MakeValidation(const v1::RunConfig& config,
                                        Outbox* out);

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_HOOKS_H_

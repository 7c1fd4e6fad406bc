// Makes every row count once although clients take different numbers of steps.
//
// A client's change grows with its steps. If those grow with its rows, weights
// by rows count each of them twice. So all clients take equal steps where the
// run leaves that open, and otherwise the weights are divided by the steps.
#ifndef PARLEY_COMMON_FEATURES_STEP_WEIGHTS_H_
#define PARLEY_COMMON_FEATURES_STEP_WEIGHTS_H_

#include <cstdint>

#include "parley/v1/coordinator.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns the total weight of the gradients in the change that `steps` local
// steps make in `task`. It equals `steps` without momentum or a proximal term.
// It is not positive, or not finite, if such steps diverge.
double EffectiveSteps(const v1::RunConfig& config, const v1::Task& task,
                      int64_t round, int64_t steps);

// Returns the number by which aggregation.pooled divides the answer's weight,
// or 0 if the client has not reported its steps.
double StepDivisor(const v1::RunConfig& config, const v1::Task& task,
                   int64_t round, const v1::UpdateReady& answer);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_STEP_WEIGHTS_H_

// The parts of the built-in strategies that the installed headers leave out.
#ifndef PARLEY_SERVER_STRATEGIES_BUILTIN_STRATEGIES_H_
#define PARLEY_SERVER_STRATEGIES_BUILTIN_STRATEGIES_H_

#include "absl/status/status.h"
#include "server/strategies/strategy.h"

namespace parley {

// The scalar with the total weight ‖a‖₁ of the gradients in an update.
inline constexpr char kEffectiveSteps[] = "effective_steps";

// Checks that the answer to a training task has what the run's strategy reads,
// and adds the scalars that the strategy derives from the task. The strategy
// must only see answers for which this has succeeded.
absl::Status PrepareForStrategy(const v1::RunConfig& config,
                                const v1::Task& task, v1::UpdateReady& answer);

// The parts of PrepareForStrategy, each in its strategy's file.
absl::Status PrepareFedNovaAnswer(const v1::RunConfig& config,
                                  const v1::Task& task,
                                  v1::UpdateReady& answer);
absl::Status CheckQFedAvgAnswer(const v1::UpdateReady& answer);

}  // namespace parley

#endif  // PARLEY_SERVER_STRATEGIES_BUILTIN_STRATEGIES_H_

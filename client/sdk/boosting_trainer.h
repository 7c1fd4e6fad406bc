// The trainer of model.trees.
#ifndef PARLEY_CLIENT_SDK_BOOSTING_TRAINER_H_
#define PARLEY_CLIENT_SDK_BOOSTING_TRAINER_H_

#include <memory>

#include "client/sdk/builtin_trainer.h"

namespace parley {

// Returns `evaluator` itself unless the options have trees. Otherwise the
// result trains only through AsTrees, and leaves the evaluation of a whole
// model to `evaluator`.
template <typename T>
std::unique_ptr<Trainer> WithTrees(const BuiltinTrainerOptions<T>& options,
                                   std::unique_ptr<Trainer> evaluator);

}  // namespace parley

#endif  // PARLEY_CLIENT_SDK_BOOSTING_TRAINER_H_

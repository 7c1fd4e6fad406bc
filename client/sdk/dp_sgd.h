// The PrivateTrainer of the built-in models.
#ifndef PARLEY_CLIENT_SDK_DP_SGD_H_
#define PARLEY_CLIENT_SDK_DP_SGD_H_

#include <memory>

#include "absl/status/statusor.h"
#include "client/sdk/builtin_trainer.h"
#include "client/sdk/private_trainer.h"

namespace parley {

// The solver's optimizer takes its steps on the noised gradients. Its batch
// size and steps, and the options' seed, are not used. Dataset::units() groups
// the rows into persons. Returns InvalidArgument if the model cannot clip each
// row's gradient, or if the options ask for a method other than gradient steps.
template <typename T>
absl::StatusOr<std::unique_ptr<PrivateTrainer>> MakeDpSgd(
    const BuiltinTrainerOptions<T>& options);

}  // namespace parley

#endif  // PARLEY_CLIENT_SDK_DP_SGD_H_

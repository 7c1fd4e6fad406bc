// Limits the working memory of a training step, excluding the parameters.
#ifndef PARLEY_COMMON_MODEL_SCRATCH_H_
#define PARLEY_COMMON_MODEL_SCRATCH_H_

#include "absl/status/status.h"

namespace parley {

// Returns ResourceExhausted if `bytes` exceeds half of the usable memory. Even
// a model with few parameters can need that much.
absl::Status CheckScratch(double bytes);

}  // namespace parley

#endif  // PARLEY_COMMON_MODEL_SCRATCH_H_

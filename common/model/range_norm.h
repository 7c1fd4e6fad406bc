// The size of some of a model's tensors.
#ifndef PARLEY_COMMON_MODEL_RANGE_NORM_H_
#define PARLEY_COMMON_MODEL_RANGE_NORM_H_

#include <algorithm>
#include <vector>

#include "common/model/parameters.h"

namespace parley {

// Returns the norm of a change that is below the precision of a model's
// weights. It has a limit, because a constant mask of -1e9 may be among them.
inline double NegligibleChange(double model_norm) {
  return std::min(1e-7 * model_norm, 1e-6);
}

// Returns the Euclidean norm of the elements in `ranges`. It is finite if they
// are.
double NormIn(const ParameterVector& values,
              const std::vector<ElementRange>& ranges);

}  // namespace parley

#endif  // PARLEY_COMMON_MODEL_RANGE_NORM_H_

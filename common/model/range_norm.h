// The size of some of a model's tensors.
#ifndef PARLEY_COMMON_MODEL_RANGE_NORM_H_
#define PARLEY_COMMON_MODEL_RANGE_NORM_H_

#include <vector>

#include "common/model/parameters.h"

namespace parley {

// A change whose norm is less than this share of the model's is below the
// precision of its weights.
inline constexpr double kNegligibleChange = 1e-7;

// Returns the Euclidean norm of the elements in `ranges`. It is finite if they
// are.
double NormIn(const ParameterVector& values,
              const std::vector<ElementRange>& ranges);

}  // namespace parley

#endif  // PARLEY_COMMON_MODEL_RANGE_NORM_H_

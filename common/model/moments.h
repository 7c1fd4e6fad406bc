// The tensors in which an optimizer's moments travel with a model's weights.
// python/README.md specifies them, under "Adam and its relatives".
#ifndef PARLEY_COMMON_MODEL_MOMENTS_H_
#define PARLEY_COMMON_MODEL_MOMENTS_H_

#include <cstdint>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/model/parameters.h"

namespace parley {

bool IsMoment(absl::string_view tensor);

// Appends the means, and then the roots, of the tensors that hold the first
// `learned` parameters.
absl::StatusOr<ParameterSpec> WithMoments(const ParameterSpec& spec,
                                          int64_t learned);

ParameterSpec WithoutMoments(const ParameterSpec& spec);
// Returns the values of the tensors of WithoutMoments(spec).
ParameterVector WithoutMoments(const ParameterSpec& spec,
                               const ParameterVector& values);

}  // namespace parley

#endif  // PARLEY_COMMON_MODEL_MOMENTS_H_

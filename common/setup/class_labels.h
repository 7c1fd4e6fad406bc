// Decides whether an outcome's values are classes, and what they are called.
#ifndef PARLEY_COMMON_SETUP_CLASS_LABELS_H_
#define PARLEY_COMMON_SETUP_CLASS_LABELS_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/data/targets.h"
#include "parley/v1/run.pb.h"

namespace parley {

inline constexpr char kRegressionAdvice[] =
    "if the outcome is a quantity, use linear_regression, or trees or mlp with "
    "loss: SQUARED";

// Checks that a classifier whose classes the run file does not state is not
// given a quantity as its outcome. Returns InvalidArgument if the model cannot
// take the numbers for classes, a warning if it gets many classes, or "".
absl::StatusOr<std::string> CheckNumericOutcome(const v1::Model& model,
                                                const SourceTargets& targets);

// Returns the names "-1" and "1" if those are the labels of a table. A binary
// model needs no names for them, but would then predict 0 and 1.
std::vector<std::string> SignedClassNames(const SourceTargets& targets);

}  // namespace parley

#endif  // PARLEY_COMMON_SETUP_CLASS_LABELS_H_

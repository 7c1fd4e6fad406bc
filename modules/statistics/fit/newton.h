// Newton's method for a maximum-likelihood fit, one iteration at a time.
#ifndef PARLEY_MODULES_STATISTICS_FIT_NEWTON_H_
#define PARLEY_MODULES_STATISTICS_FIT_NEWTON_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "modules/statistics/fit/derivatives.h"
#include "modules/statistics/fit/fit_design.h"
#include "parley/v1/fit.pb.h"

namespace parley {

// The optimum, for the model's features.
struct NewtonSolution {
  std::vector<double> coefficients;
  // The inverse of the penalized information there, row by row. The rows and
  // columns of the unused terms are 0.
  std::vector<double> inverse;
  std::vector<bool> used;  // False for the terms that are left out.
  // In a partial fit under separation: the direction in which the coefficients
  // grow without bound.
  std::vector<double> divergence = {};
};

v1::NewtonState FirstNewtonState(const FitDesign& design);

// Returns whether the state's arrays have the design's size.
bool IsStateOf(const FitDesign& design, const v1::NewtonState& state);

// Takes the derivatives at state.coefficients. Returns the solution if that is
// the optimum, and otherwise moves them to the next point. A common intercept
// is first fitted alone, and a step that overshoots is halved. Returns
// FailedPrecondition, with the columns at fault and what to do, if there is no
// unique finite optimum, with the cause NO_SOLUTION if the terms are to blame;
// `state` is then unspecified. To fit only some of the terms, set state.used
// before the first call.
absl::StatusOr<std::optional<NewtonSolution>> TakeNewtonStep(
    const FitDesign& design, const Derivatives& at, v1::NewtonState& state);

// Leaves the collinear features out of state.used that may be so. In a partial
// fit all may, and they are added to state.aliases. TakeNewtonStep calls this.
void DropAliases(const FitDesign& design, const Derivatives& at,
                 v1::NewtonState& state);

// Returns FailedPrecondition unless `at` has the rows of the first step.
absl::Status CheckSameRows(const Derivatives& at, const v1::NewtonState& state);

// Names the terms that the latest step moves most, or returns an empty string.
std::string MovingTerms(const FitDesign& design, const v1::NewtonState& state);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_FIT_NEWTON_H_

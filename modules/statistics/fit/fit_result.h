// Turns the optimum of Newton's method into the fit that users see.
#ifndef PARLEY_MODULES_STATISTICS_FIT_FIT_RESULT_H_
#define PARLEY_MODULES_STATISTICS_FIT_FIT_RESULT_H_

#include "absl/status/statusor.h"
#include "modules/statistics/fit/newton.h"
#include "parley/v1/fit.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

// `at` are the derivatives at the solution. Leaves Fit.rounds unset. Returns
// FailedPrecondition if a linear regression has no residual degrees of freedom.
absl::StatusOr<v1::Fit> FitOf(const v1::RunConfig& config,
                              const v1::NewtonState& state,
                              const Derivatives& at,
                              const NewtonSolution& solution);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_FIT_FIT_RESULT_H_

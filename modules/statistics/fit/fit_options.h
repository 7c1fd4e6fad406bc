// What a run's formula and local.newton add to a plain fit.
#ifndef PARLEY_MODULES_STATISTICS_FIT_FIT_OPTIONS_H_
#define PARLEY_MODULES_STATISTICS_FIT_FIT_OPTIONS_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "modules/statistics/fit/derivatives.h"
#include "modules/tables/question/auxiliary_columns.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns whether the null model takes rounds of its own.
inline bool RefitsNullModel(const FitShape& shape) {
  return shape.family == Family::kLogistic && shape.offset &&
         shape.intercept == FitShape::Intercept::kCommon;
}

// Sets the members of `shape` that follow its intercept.
void AddFitOptions(const v1::RunConfig& config, FitShape& shape);

// Returns the terms of the run's formula that are part of an interaction in it.
std::vector<std::string> MarginalTerms(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_FIT_FIT_OPTIONS_H_

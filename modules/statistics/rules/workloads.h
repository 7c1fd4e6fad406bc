// The three workloads of statistics, and their descriptors.
#ifndef PARLEY_MODULES_STATISTICS_RULES_WORKLOADS_H_
#define PARLEY_MODULES_STATISTICS_RULES_WORKLOADS_H_

#include <string>
#include <vector>

#include "common/config/workload.h"
#include "common/features/descriptors/feature.h"

namespace parley {

// The values of Workload::setting.
inline constexpr char kFitSetting[] = "local.newton";
inline constexpr char kDescriptionSetting[] = "describe";
inline constexpr char kValidationSetting[] = "describe.validation";

Workload FitWorkload();
Workload ValidationWorkload();

namespace features {
Feature NewtonFeature();
std::vector<Feature> FitFeatures();
std::vector<Feature> DescribeFeatures();
std::vector<Feature> ValidationFeatures();
}  // namespace features

// Returns whether the run trains, and does so with local.newton.
bool FitsExactly(const v1::RunConfig& config);

// Returns whether the run's description is a validation, and so has no Table 1.
bool Validates(const v1::RunConfig& config);

// The columns that have a role in the run's `describe`. A name may be empty.
struct DescribedRoles {
  std::vector<std::string> times;
  std::string prediction;
};
DescribedRoles DescribedRolesOf(const v1::RunConfig& config);

// Returns the run that evaluates predictions with the same data and privacy.
v1::RunConfig EvaluationOfPredictions(v1::RunConfig run);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_RULES_WORKLOADS_H_

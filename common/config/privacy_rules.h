// Defaults, rules and warnings for the run file's `privacy`.
#ifndef PARLEY_COMMON_CONFIG_PRIVACY_RULES_H_
#define PARLEY_COMMON_CONFIG_PRIVACY_RULES_H_

#include <cstdint>
#include <string>
#include <vector>

#include "common/config/complaints.h"
#include "parley/v1/run.pb.h"

namespace parley {

inline constexpr double kDefaultEvaluationShare = 0.1;

// Returns the default of privacy.dp.survey_share, which is 0 if the run's
// survey has nothing to measure.
double DefaultSurveyShare(const v1::RunConfig& config);

// Returns whether the run is a regression whose survey will measure columns
// with privacy.dp, and so can measure the target as well.
bool CanMeasureTarget(const v1::RunConfig& config);

// The functions below take a `config` that has its defaults.

// The clients of a round if all partitions, or else cohort.min clients, are
// registered.
struct PlannedCohort {
  int64_t registered = 0;
  int64_t needed = 0;  // The answers that complete a round.
  int64_t asked = 0;   // With cohort.over_selection.
};
PlannedCohort PlanCohort(const v1::RunConfig& config);

void CheckPrivacyRules(const v1::RunConfig& config, Complaints& complaints);

// Returns a sentence for each valid setting that `privacy` overrides or that
// weakens it.
std::vector<std::string> PrivacyWarnings(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_PRIVACY_RULES_H_

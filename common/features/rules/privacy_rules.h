// Rules and warnings for the run file's `privacy`.
#ifndef PARLEY_COMMON_FEATURES_RULES_PRIVACY_RULES_H_
#define PARLEY_COMMON_FEATURES_RULES_PRIVACY_RULES_H_

#include <string>
#include <vector>

#include "common/config/complaints.h"
#include "parley/v1/run.pb.h"

namespace parley {

inline constexpr double kDefaultEvaluationShare = 0.1;

// The functions below take a `config` that has its defaults.

void CheckPrivacyRules(const v1::RunConfig& config, Complaints& complaints);

// Returns a sentence for each valid setting that `privacy` overrides or that
// weakens it.
std::vector<std::string> PrivacyWarnings(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_RULES_PRIVACY_RULES_H_

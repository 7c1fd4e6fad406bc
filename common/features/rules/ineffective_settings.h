// Finds valid settings that do nothing in the run that they are part of.
#ifndef PARLEY_COMMON_FEATURES_RULES_INEFFECTIVE_SETTINGS_H_
#define PARLEY_COMMON_FEATURES_RULES_INEFFECTIVE_SETTINGS_H_

#include <string>
#include <vector>

#include "parley/v1/run.pb.h"

namespace parley {

// The Warning::code of these in a run's result.
inline constexpr char kSettingWarning[] = "setting";

// Returns a warning for each such setting. They are not errors, because run
// files that released versions accept must keep working. `config` has its
// defaults filled in.
std::vector<std::string> IneffectiveSettings(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_RULES_INEFFECTIVE_SETTINGS_H_

// Describes a run's `privacy` to people and in model files.
#ifndef PARLEY_COMMON_CONFIG_PRIVACY_TEXT_H_
#define PARLEY_COMMON_CONFIG_PRIVACY_TEXT_H_

#include <string>
#include <vector>

#include "parley/v1/run.pb.h"

namespace parley {

// Returns "row", "person" or "client".
const char* ProtectedUnit(const v1::Dp& dp);

// Returns the delta of the run together with that of its initial model.
double ModelDelta(const v1::Dp& dp);

// Returns a phrase for what the model of a run with privacy.dp holds although
// its epsilon does not cover it, or an empty string.
std::string NotCovered(const v1::RunConfig& config);

// Returns a sentence for each guarantee of the run, and for what it means for
// the reported results.
std::vector<std::string> PrivacySentences(const v1::RunConfig& config);

// Returns RunConfig.no_secure_sum in a form that is safe to print, or "" if the
// run has a secure sum after all.
std::string WhyNoSecureSum(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_PRIVACY_TEXT_H_

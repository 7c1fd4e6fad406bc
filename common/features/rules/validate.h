// Says everything that is wrong with a run's configuration.
#ifndef PARLEY_COMMON_FEATURES_RULES_VALIDATE_H_
#define PARLEY_COMMON_FEATURES_RULES_VALIDATE_H_

#include <vector>

#include "absl/status/status.h"
#include "common/config/complaints.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Everything that can be told without touching the data. `config` has its
// defaults filled in.
std::vector<Problem> ValidateRun(const v1::RunConfig& config);

// ValidateRun as one status, a problem a line; for a configuration that came
// over the network. InvalidArgument.
absl::Status CheckRun(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_RULES_VALIDATE_H_

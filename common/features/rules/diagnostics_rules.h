// What diagnostics demand of the rest of a run's configuration.
#ifndef PARLEY_COMMON_FEATURES_RULES_DIAGNOSTICS_RULES_H_
#define PARLEY_COMMON_FEATURES_RULES_DIAGNOSTICS_RULES_H_

#include <cstdint>

#include "common/config/complaints.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Of diagnostics.average_direction, which brings all their models together.
inline constexpr int kMostMeasuredPeers = 256;

// What the first peer holds for it: all models, and vectors to work with.
int64_t MeasuringBytes(int64_t peers, int64_t model_bytes, int64_t parameters);

// A part of CheckRules (rules.h).
void CheckDiagnosticsRules(const v1::RunConfig& config, Complaints& complaints);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_RULES_DIAGNOSTICS_RULES_H_

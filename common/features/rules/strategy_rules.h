// What the aggregation strategies require of a run, and what they tolerate. All
// functions take settings that have their defaults.
#ifndef PARLEY_COMMON_FEATURES_RULES_STRATEGY_RULES_H_
#define PARLEY_COMMON_FEATURES_RULES_STRATEGY_RULES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "parley/v1/run.pb.h"

namespace parley {

class Complaints;

// Returns the strategy's path, such as "aggregation.krum". One must be set.
std::string StrategyPath(const v1::Aggregation& aggregation);

// Returns the number of updates without which the strategy completes no round.
int32_t MinUpdates(const v1::Aggregation& aggregation);

// Returns how many of a round's `updates` may be arbitrary without moving the
// aggregate arbitrarily far, or nullopt if the strategy is not a robust one.
std::optional<int64_t> ToleratedFaults(const v1::Aggregation& aggregation,
                                       int64_t updates);

void CheckStrategyRules(const v1::RunConfig& config, Complaints& complaints);

// Returns a sentence for each valid setting that defeats the strategy.
std::vector<std::string> StrategyWarnings(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_RULES_STRATEGY_RULES_H_

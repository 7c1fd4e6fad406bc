// What a strategy's descriptor says to code outside server/strategies. The
// tests of server/strategies check it against the implementations.
#ifndef PARLEY_COMMON_FEATURES_AGGREGATION_TRAITS_H_
#define PARLEY_COMMON_FEATURES_AGGREGATION_TRAITS_H_

#include <cstdint>

#include "parley/v1/run.pb.h"

namespace parley {

struct AggregationTraits {
  // True if all clients have equal weight. Otherwise they are weighted by their
  // examples, which is also assumed for a custom strategy.
  bool clients_alike = false;
  // True if the strategy computes the weighted mean of the updates.
  bool weighted_mean = false;
  // True if the coordinator keeps all updates of a round until it ends.
  bool keeps_updates = false;
  // Model-sized payloads in each training task, and in each update.
  int64_t payloads = 1;
};

AggregationTraits TraitsOf(const v1::Aggregation& aggregation);

// Returns how many values `trimmed_mean` drops at each end. It leaves one.
int64_t TrimmedAtEachEnd(double trim, int64_t updates);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_AGGREGATION_TRAITS_H_

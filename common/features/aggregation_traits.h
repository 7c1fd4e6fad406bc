// Properties of an aggregation that code outside server/strategies needs. The
// tests of server/strategies check them. Inline to avoid a link dependency.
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
  // Model-sized vectors that the server optimizer keeps between rounds.
  int64_t optimizer_vectors = 0;
};

inline AggregationTraits TraitsOf(const v1::Aggregation& aggregation) {
  AggregationTraits traits;
  switch (aggregation.strategy_case()) {
    case v1::Aggregation::kFedAvg:
      traits.weighted_mean = true;
      break;
    case v1::Aggregation::kUniform:
      traits.clients_alike = true;
      traits.weighted_mean = true;
      break;
    case v1::Aggregation::kMedian:
    case v1::Aggregation::kTrimmedMean:
    case v1::Aggregation::kKrum:
    case v1::Aggregation::kBulyan:
    case v1::Aggregation::kGeometricMedian:
      traits.clients_alike = true;
      traits.keeps_updates = true;
      break;
    case v1::Aggregation::kQFedAvg:
      traits.clients_alike = true;
      break;
    case v1::Aggregation::kScaffold:
      traits.payloads = 2;
      break;
    case v1::Aggregation::kFedBuff:
    case v1::Aggregation::kFedNova:
    case v1::Aggregation::kCustom:
    case v1::Aggregation::STRATEGY_NOT_SET:
      break;
  }
  switch (aggregation.optimizer_case()) {
    case v1::Aggregation::kMomentum:
    case v1::Aggregation::kAnchored:
      traits.optimizer_vectors = 1;
      break;
    case v1::Aggregation::kAdam:
    case v1::Aggregation::kYogi:
    case v1::Aggregation::kAdagrad:
      traits.optimizer_vectors = 2;
      break;
    case v1::Aggregation::kPlain:
    case v1::Aggregation::OPTIMIZER_NOT_SET:
      break;
  }
  return traits;
}

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_AGGREGATION_TRAITS_H_

// What an aggregation is to those who do not carry it out. How it is done
// stands in server/strategies, whose tests hold this to it. Inline, so that the
// round machine needs no library of this folder.
#ifndef PARLEY_COMMON_CONFIG_AGGREGATION_TRAITS_H_
#define PARLEY_COMMON_CONFIG_AGGREGATION_TRAITS_H_

#include <cstdint>

#include "parley/v1/run.pb.h"

namespace parley {

struct AggregationTraits {
  // Of the strategy: each client counts the same, else by its examples, as a
  // custom one is taken to do.
  bool clients_alike = false;
  // It makes the mean of the updates, weighted so.
  bool weighted_mean = false;
  // Model-sized payloads in each training task, and in each update.
  int64_t payloads = 1;
  // Of the optimizer: models that it keeps from round to round.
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
      traits.clients_alike = true;
      break;
    case v1::Aggregation::kScaffold:
      traits.payloads = 2;
      break;
    case v1::Aggregation::kFedBuff:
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
      traits.optimizer_vectors = 2;
      break;
    case v1::Aggregation::kPlain:
    case v1::Aggregation::OPTIMIZER_NOT_SET:
      break;
  }
  return traits;
}

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_AGGREGATION_TRAITS_H_

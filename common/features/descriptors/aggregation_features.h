// The descriptor of a strategy, which says more than that of another feature.
#ifndef PARLEY_COMMON_FEATURES_DESCRIPTORS_AGGREGATION_FEATURES_H_
#define PARLEY_COMMON_FEATURES_DESCRIPTORS_AGGREGATION_FEATURES_H_

#include <cstdint>

#include "common/features/descriptors/feature.h"

namespace parley::features {

// How a strategy combines updates. The claims that follow from this are added
// to its own, so a new strategy cannot forget them.
enum class Combines {
  kMean,         // It computes the weighted mean of the updates.
  kAdjustedSum,  // It needs only a sum, but of corrected or scaled updates.
  kEachInTurn,   // It reads each update, but keeps none.
  kAllAtOnce     // It keeps all updates of a round until the round ends.
};

struct MinimumUpdates {
  int32_t count;
  const char* formula;  // For messages.
};

// What a robust strategy tolerates. See ToleratedFaults and MinUpdates.
struct Robustness {
  int64_t (*faults)(const v1::Aggregation&, int64_t updates) = nullptr;
  MinimumUpdates (*minimum)(const v1::Aggregation&) = nullptr;
};

struct StrategyDescriptor {
  Declared<Combines> combines;
  // True if all clients have equal weight, false if their examples count.
  Declared<bool> clients_alike;
  Declared<Robustness> robustness;
  // These are as in Feature.
  Declared<Claims> needs;
  Declared<Claims> removes;
  Declared<Capability> capability;
  Declared<Disclosures> sends;
  Declared<Predicate> keeps_state;
  Declared<Cost> cost;
  std::vector<Exclusion> excludes = {};
};

// Returns the descriptor of the strategy that `aggregation` names, or that of a
// custom strategy if it names none. Thread-safe.
const StrategyDescriptor& StrategyOf(const v1::Aggregation& aggregation);

}  // namespace parley::features

#endif  // PARLEY_COMMON_FEATURES_DESCRIPTORS_AGGREGATION_FEATURES_H_

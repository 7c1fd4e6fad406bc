#include "common/features/aggregation_traits.h"

#include <algorithm>
#include <cmath>

#include "common/features/descriptors/aggregation_features.h"

namespace parley {

AggregationTraits TraitsOf(const v1::Aggregation& aggregation) {
  using features::Combines;
  const features::StrategyDescriptor& strategy =
      features::StrategyOf(aggregation);
  return {.clients_alike = *strategy.clients_alike,
          .weighted_mean = *strategy.combines == Combines::kMean,
          .keeps_updates = *strategy.combines == Combines::kAllAtOnce,
          .payloads = 1 + strategy.cost->payloads};
}

int64_t TrimmedAtEachEnd(double trim, int64_t updates) {
  // The margin makes 0.29 · 100 the 29 that it means.
  const double cut = std::floor(trim * static_cast<double>(updates) + 1e-9);
  const int64_t least = trim > 0 ? 1 : 0;
  return std::min(std::max(static_cast<int64_t>(cut), least),
                  (updates - 1) / 2);
}

}  // namespace parley

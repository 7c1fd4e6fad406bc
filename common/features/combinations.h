// Derives from the descriptors which features cannot be combined.
#ifndef PARLEY_COMMON_FEATURES_COMBINATIONS_H_
#define PARLEY_COMMON_FEATURES_COMBINATIONS_H_

#include <optional>
#include <string>

#include "common/config/complaints.h"
#include "common/features/descriptors/property.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Reports each feature of the run that needs a property which another feature
// removes, or that excludes another feature. To avoid follow-up errors, it
// ignores fields that are out of range or lie within a refused section.
void CheckCombinations(const v1::RunConfig& config, Complaints& complaints);

// Returns "<feature>: <reason>; <advice>" if a feature of the run removes the
// property. It serves needs that only a model's tensors reveal.
std::optional<std::string> WhatRemoves(const v1::RunConfig& config,
                                       features::Property property);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_COMBINATIONS_H_

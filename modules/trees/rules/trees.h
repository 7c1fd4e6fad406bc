// What the rules and the descriptors of model.trees share.
#ifndef PARLEY_MODULES_TREES_RULES_TREES_H_
#define PARLEY_MODULES_TREES_RULES_TREES_H_

#include <vector>

#include "common/features/descriptors/feature.h"

namespace parley {

inline constexpr char kTreesSetting[] = "model.trees";

// Returns whether the run trains model.trees.
bool GrowsTrees(const v1::RunConfig& config);

namespace features {
std::vector<Feature> TreeFeatures();
}  // namespace features

}  // namespace parley

#endif  // PARLEY_MODULES_TREES_RULES_TREES_H_

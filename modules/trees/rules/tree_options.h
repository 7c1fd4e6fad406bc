// What a run's configuration means for model.trees.
#ifndef PARLEY_MODULES_TREES_RULES_TREE_OPTIONS_H_
#define PARLEY_MODULES_TREES_RULES_TREE_OPTIONS_H_

#include <optional>
#include <string>
#include <vector>

#include "common/config/model_options.h"
#include "modules/trees/model/settings.h"
#include "parley/v1/run.pb.h"

namespace parley {

// The result may not pass CheckTreeSettings. The second form takes the facts
// that the model states.
TreeSettings TreeSettingsOf(const v1::RunConfig& config,
                            const DataFacts& facts);
TreeSettings TreeSettingsOf(const v1::RunConfig& config);

// Returns InvalidArgument if the model states its features, and `increasing` or
// `decreasing` names something other than a numeric one.
absl::Status CheckMonotoneColumns(const v1::RunConfig& config);

// Returns a bound on what one row adds to a node's sum of Hessians, or nothing
// if the run file does not bound its weights. It ignores balanced classes.
std::optional<double> LargestHessian(const v1::RunConfig& config,
                                     bool has_many_classes);

struct TreeFeature {
  std::string column;
  std::string name;  // As the column's, or "column=category".
};

// Returns one entry for each of model.features. Features without a column are
// named f0, f1 and so on, as XGBoost names them.
std::vector<TreeFeature> TreeFeaturesOf(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_MODULES_TREES_RULES_TREE_OPTIONS_H_

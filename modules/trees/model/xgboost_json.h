// Writes a forest in XGBoost's JSON model format, which shap also reads.
#ifndef PARLEY_MODULES_TREES_MODEL_XGBOOST_JSON_H_
#define PARLEY_MODULES_TREES_MODEL_XGBOOST_JSON_H_

#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "modules/trees/model/settings.h"

namespace parley {

// Replaces the characters that XGBoost refuses in a feature's name with "_",
// and gives repeated names a suffix.
void MakeXgboostNames(std::vector<std::string>& names);

// `features` is empty or has each feature's name, to which MakeXgboostNames is
// applied. Returns the errors of Forest::Check, or FailedPrecondition if there
// are no trees.
absl::StatusOr<std::string> ForestToXgboost(
    const TreeSettings& settings, absl::Span<const float> parameters,
    std::vector<std::string> features,
    const std::map<std::string, std::string>& attributes);

}  // namespace parley

#endif  // PARLEY_MODULES_TREES_MODEL_XGBOOST_JSON_H_

// Finds the features of a predictive model that a site must keep out of its
// sums, because they would isolate one or two of its persons.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_WITHHELD_FEATURES_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_WITHHELD_FEATURES_H_

#include <cstdint>
#include <map>
#include <string>

#include "absl/status/statusor.h"
#include "modules/tables/answers/declarations.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns whether the run's model serves to predict, so that a site may
// withhold features from it. That would bias the estimates of an exact fit.
bool OnlyPredicts(const v1::RunConfig& config);

// Returns RowEdits::constants with which the training rows of the CSV data
// `spec` pass the rules on leverage. The result is empty if no few features
// suffice for that.
absl::StatusOr<std::map<int64_t, double>> FindWithheldFeatures(
    const std::string& spec, const v1::RunConfig& config,
    const Declarations::Options& site);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_WITHHELD_FEATURES_H_

// What a run's trees were grown from, and how much each column matters to them.
#ifndef PARLEY_MODULES_TREES_REPORT_TREE_SUMMARY_H_
#define PARLEY_MODULES_TREES_REPORT_TREE_SUMMARY_H_

#include <string>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/trees.pb.h"

namespace parley {

// In the run's folder. modules/trees/FORMAT.md lists its fields.
inline constexpr char kTreeSummaryFile[] = "trees.json";

// `state` is that of a Booster with the run's settings.
std::string TreeSummaryToJson(const v1::RunConfig& config,
                              const v1::TreesState& state);

// Adds to `state` what TreeSummaryToJson needs to know of the forest with these
// parameters: its rounds, gains and splits. Fails like Forest::Check.
absl::Status CountSplits(const v1::RunConfig& config,
                         absl::Span<const float> parameters,
                         v1::TreesState& state);

}  // namespace parley

#endif  // PARLEY_MODULES_TREES_REPORT_TREE_SUMMARY_H_

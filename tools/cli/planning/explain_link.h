// `parley explain --link`: the time of a round, and what would shorten it.
#ifndef PARLEY_TOOLS_CLI_PLANNING_EXPLAIN_LINK_H_
#define PARLEY_TOOLS_CLI_PLANNING_EXPLAIN_LINK_H_

#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "common/base/json.h"
#include "common/costs/explain.h"
#include "parley/v1/run.pb.h"
#include "tools/cli/planning/round_time.h"

namespace parley {

struct LinkExplanation {
  std::string text;  // Comments that may follow a run file.
  Json json;
};

// `config` is filled and checked, and its facts are stated. Without
// `training_seconds`, this trains the largest partition for up to a second to
// find them, and returns FailedPrecondition if it cannot train that model.
// Passes on the errors of loading the data and the initial model.
absl::StatusOr<LinkExplanation> ExplainLink(
    const v1::RunConfig& config, const RunCosts& costs, const SiteLink& link,
    std::optional<double> training_seconds);

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_PLANNING_EXPLAIN_LINK_H_

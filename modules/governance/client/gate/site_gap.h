// local.newton.lacking at a site: what it lacks, and how it says so.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_SITE_GAP_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_SITE_GAP_H_

#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/sdk/trainer.h"
#include "parley/v1/fit.pb.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/summary.pb.h"

namespace parley {

// These two add to `gap` what the CSV data `spec` lacks. The second needs a run
// that has been surveyed, and fails if the file cannot be read.
void FindLackingVariables(const std::string& spec, const v1::RunConfig& config,
                          v1::SiteGap& gap);
absl::Status FindLackingLevels(const std::string& spec,
                               const v1::RunConfig& config, v1::SiteGap& gap);

// Removes the lacking variables from the answer to the survey. If the site is
// left out, only the other variables' names remain.
void ApplyGap(const v1::SiteGap& gap, const v1::Data& data,
              v1::DataSummary& summary);

// Returns a trainer that adds the gap to the sums of `trainer`. If the site is
// left out, it sends only the gap, and `trainer` may be an error.
absl::StatusOr<std::unique_ptr<Trainer>> WithGap(
    const v1::SiteGap& gap, absl::StatusOr<std::unique_ptr<Trainer>> trainer);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_SITE_GAP_H_

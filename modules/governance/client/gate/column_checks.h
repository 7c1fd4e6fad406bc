// Checks that no person dominates the columns whose sums a run would send.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_COLUMN_CHECKS_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_COLUMN_CHECKS_H_

#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "client/session/disclosure_rules.h"
#include "modules/governance/client/gate/row_census.h"
#include "modules/statistics/description/description_counts.h"
#include "parley/v1/row_history.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

struct CheckedColumns {
  // The columns whose sums a description must withhold.
  std::set<std::string> dominated;
  // With complete rules, what later runs are compared with.
  std::vector<v1::ColumnSketch> sketches;
};

// Reads the data as `reader` will. For a survey it checks each column alone,
// and for a trainer the whole design matrix with the outcome. `census` is null
// unless the data is CSV. Returns a refusal that names the term, or the errors
// of reading.
absl::StatusOr<CheckedColumns> CheckColumns(const std::string& spec,
                                            const v1::RunConfig& config,
                                            RowReader reader,
                                            const DisclosureRules& rules,
                                            const RowCensus* census);

// Adds to `threshold` the limit for a description's weighted sums and pairs of
// columns. Returns a refusal if the threshold forbids its weighted curves.
absl::Status LimitProducts(const v1::RunConfig& config,
                           const DisclosureRules& rules,
                           const RowCensus& census, SiteThreshold& threshold);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_COLUMN_CHECKS_H_

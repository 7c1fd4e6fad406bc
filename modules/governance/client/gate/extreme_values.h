// Finds the few cells that would dominate a column's sums at a site.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_EXTREME_VALUES_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_EXTREME_VALUES_H_

#include <string>

#include "absl/status/statusor.h"
#include "client/session/disclosure_rules.h"
#include "modules/governance/client/gate/row_census.h"
#include "modules/tables/csv/table_snapshot.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns edits that put a numeric feature's median in the place of each value
// that sets one or two persons apart, among the training rows of `census` or
// among all. A column with fewer than min_rows values is emptied. No count at
// the coordinator could tell whether such a value also dominates the total of
// all sites. Columns of 0 and 1 remain, because their sums are such counts.
absl::StatusOr<TableSnapshot::CellEdits> FindExtremeValues(
    const std::string& spec, const v1::RunConfig& config,
    const DisclosureRules& rules, const RowCensus& census);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_EXTREME_VALUES_H_

// Detects columns of measurements that automatic preparation would turn into
// categories because some of their values are text, such as "<0.40" or "70 kg".
#ifndef PARLEY_MODULES_TABLES_PREPARE_MIXED_COLUMN_H_
#define PARLEY_MODULES_TABLES_PREPARE_MIXED_COLUMN_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "modules/tables/prepare/fit.h"

namespace parley {

// Checks a column that has text at one or more clients. Returns an empty string
// if it holds ordinary categories, and a warning if they may be numbers.
// Returns InvalidArgument if most of its values, or all at some client, are
// numbers that vary too much to be codes, or if as many have a unit. The row
// counts must be valid.
absl::StatusOr<std::string> CheckMixedColumn(
    const std::string& name, const std::vector<ClientColumn>& columns);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_MIXED_COLUMN_H_

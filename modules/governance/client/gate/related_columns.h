// Finds the columns of a file whose sums can be subtracted from each other.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_RELATED_COLUMNS_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_RELATED_COLUMNS_H_

#include <cstddef>
#include <vector>

#include "modules/tables/csv/csv.h"

namespace parley {

// Returns, for each column of the file, the first one to which it is related. A
// column is related to a multiple of it, and to two others if it is their sum,
// as a follow-up value is that of a baseline and a change. Only the first rows
// and columns are examined. The result is empty if they cannot be read.
std::vector<size_t> FindRelatedColumns(CsvOptions csv);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_RELATED_COLUMNS_H_

// Finds how a file writes the values of the columns that a run uses.
#ifndef PARLEY_MODULES_TABLES_CSV_COLUMN_FORMS_H_
#define PARLEY_MODULES_TABLES_CSV_COLUMN_FORMS_H_

#include <cstddef>
#include <set>

#include "absl/status/status.h"
#include "modules/tables/csv/csv_layout.h"

namespace parley {

// Sets layout.decimal, forms, literal and codes from the options and the first
// 1,000 rows, of which it keeps no copy. The columns must have their roles, and
// `inputs` are those that expressions read. Returns InvalidArgument if the
// decimal separator is ambiguous.
absl::Status FindColumnForms(const CsvOptions& options,
                             const std::set<size_t>& inputs, CsvLayout& layout);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CSV_COLUMN_FORMS_H_

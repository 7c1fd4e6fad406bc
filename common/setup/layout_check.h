// Checks that flattening a source's rows puts each number where the run's model
// expects it.
#ifndef PARLEY_COMMON_SETUP_LAYOUT_CHECK_H_
#define PARLEY_COMMON_SETUP_LAYOUT_CHECK_H_

#include <string>

#include "absl/status/status.h"
#include "common/data/source.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns InvalidArgument if the arrays or images of `source` have a shape that
// the model would misread. Reads only the source's headers, and the file of an
// exported model; their errors are passed on.
absl::Status CheckLayout(const v1::RunConfig& config, const DataSource& source);

// Returns InvalidArgument if `test` is laid out differently from `train`.
absl::Status CheckSameLayout(const DataSource& train, const DataSource& test);

// An exported model takes its inputs by position, but a site's columns are
// sorted by name unless the run lists them. Returns InvalidArgument if that
// would reorder the CSV file that `own_data` names (own_data_form.h).
absl::Status CheckOwnColumnOrder(const v1::RunConfig& config,
                                 const std::string& own_data);

}  // namespace parley

#endif  // PARLEY_COMMON_SETUP_LAYOUT_CHECK_H_

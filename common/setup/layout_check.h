// Checks that flattening a source's rows puts each number where the run's model
// expects it.
#ifndef PARLEY_COMMON_SETUP_LAYOUT_CHECK_H_
#define PARLEY_COMMON_SETUP_LAYOUT_CHECK_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/data/row_shapes.h"
#include "common/data/source.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns InvalidArgument if the arrays or images of `source` have a shape that
// the model would misread. Reads only the source's headers, and the file of an
// exported model; their errors are passed on.
absl::Status CheckLayout(const v1::RunConfig& config, const DataSource& source);

// Returns InvalidArgument if `test` is laid out differently from `train`.
absl::Status CheckSameLayout(const DataSource& train, const DataSource& test);

// Returns InvalidArgument unless both shapes have their numbers in one order.
absl::Status CheckShape(const RowShape& given,
                        const std::vector<int64_t>& wanted,
                        absl::string_view wanted_by);

}  // namespace parley

#endif  // PARLEY_COMMON_SETUP_LAYOUT_CHECK_H_

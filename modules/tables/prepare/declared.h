// Columns whose range or categories the run file declares. They are prepared
// without statistics.
#ifndef PARLEY_MODULES_TABLES_PREPARE_DECLARED_H_
#define PARLEY_MODULES_TABLES_PREPARE_DECLARED_H_

#include "parley/v1/run.pb.h"

namespace parley {

bool IsDeclared(const v1::PrepareColumn& column);

// Requires IsDeclared(column). The result's scale is not positive and finite
// unless the range is valid.
v1::PreparedColumn PrepareDeclared(const v1::PrepareColumn& column);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_DECLARED_H_

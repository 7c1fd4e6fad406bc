// Gives a text column a reference category, without which its one-hot features
// would be collinear with the intercept.
#ifndef PARLEY_MODULES_TABLES_PREPARE_REFERENCE_H_
#define PARLEY_MODULES_TABLES_PREPARE_REFERENCE_H_

#include "absl/status/status.h"
#include "modules/tables/prepare/fit.h"

namespace parley {

// In a column with a reference, this entry of PreparedText.text stands for a
// missing value, which would otherwise count as the reference.
inline constexpr char kMissingCategory[] = "";

// Does nothing unless `fitted` is a text column. Drops it, with a note, if it
// has only one value. Returns InvalidArgument if `as` names a reference that is
// not among its categories.
absl::Status UseReference(const v1::PrepareColumn& as, FittedColumn& fitted);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_REFERENCE_H_

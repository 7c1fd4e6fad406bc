// Recognizes a column of no and yes, which are read as 0 and 1, by its
// statistics. Its variance is p(1 − p), less the share that was filled in.
#ifndef PARLEY_MODULES_TABLES_PREPARE_YES_OR_NO_H_
#define PARLEY_MODULES_TABLES_PREPARE_YES_OR_NO_H_

#include "parley/v1/run.pb.h"

namespace parley {

inline bool HasVarianceOfYesOrNo(const v1::PreparedNumber& as,
                                 double least_share) {
  const double most = as.fill() * (1 - as.fill());
  const double variance = as.scale() * as.scale();
  return !as.log() && variance <= 1.001 * most && variance > least_share * most;
}

// In new rows, any other word in such a column counts as missing.
inline bool MayBeYesOrNo(const v1::PreparedNumber& as) {
  return HasVarianceOfYesOrNo(as, 0.5);
}

// Trees have then learned no branch for a missing value, and take both.
inline bool IsAlwaysYesOrNo(const v1::PreparedNumber& as) {
  return HasVarianceOfYesOrNo(as, 1 - 1e-9);
}

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_YES_OR_NO_H_

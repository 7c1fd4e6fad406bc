// Notices that sites have different units in a run with a secure sum, whose
// coordinator cannot compare their statistics.
#ifndef PARLEY_CLIENT_SESSION_SCALE_CHECK_H_
#define PARLEY_CLIENT_SESSION_SCALE_CHECK_H_

#include "absl/status/status.h"
#include "common/model/batch.h"
#include "parley/v1/run.pb.h"

namespace parley {

// `rows` are a site's prepared rows. Returns FailedPrecondition if its numbers
// differ from those of all sites together by one large factor. Runs without
// leave_out_outliers, or with scales of their own, always pass.
template <typename T>
absl::Status CheckScale(const v1::RunConfig& config, const Batch<T>& rows);

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_SCALE_CHECK_H_

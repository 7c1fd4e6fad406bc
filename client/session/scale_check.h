// Notices that the sites' numbers are on very different scales, which pooled
// standardization would otherwise hide from the guard against outliers.
#ifndef PARLEY_CLIENT_SESSION_SCALE_CHECK_H_
#define PARLEY_CLIENT_SESSION_SCALE_CHECK_H_

#include "absl/status/status.h"
#include "common/model/batch.h"
#include "parley/v1/run.pb.h"

namespace parley {

// `rows` are a site's prepared rows, whose numbers have the deviation 1 over
// all sites. Returns FailedPrecondition if most of them vary far less or far
// more here. Each site can judge that alone, so it holds for a secure sum too.
// Runs without leave_out_outliers, or with scales of their own, always pass.
template <typename T>
absl::Status CheckScale(const v1::RunConfig& config, const Batch<T>& rows);

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_SCALE_CHECK_H_

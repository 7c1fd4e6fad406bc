// The local method of local.newton. It takes no steps: the coordinator does,
// from the derivatives that AsLikelihood computes.
#ifndef PARLEY_CLIENT_SDK_EXACT_DERIVATIVES_H_
#define PARLEY_CLIENT_SDK_EXACT_DERIVATIVES_H_

#include <memory>

#include "absl/status/statusor.h"
#include "client/sdk/local_method.h"
#include "common/data/dataset.h"
#include "common/statistics/derivatives.h"

namespace parley {

// Leaves out the rows whose weight is 0. Returns InvalidArgument if that is all
// of them, if a weight is negative, or if an entry does not precede its time.
absl::StatusOr<std::unique_ptr<LocalMethod<double>>> MakeExactDerivatives(
    const FitShape& shape, Dataset<double> rows);

}  // namespace parley

#endif  // PARLEY_CLIENT_SDK_EXACT_DERIVATIVES_H_

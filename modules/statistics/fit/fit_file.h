// The text of a run folder's fit.json (modules/statistics/FORMAT.md).
#ifndef PARLEY_MODULES_STATISTICS_FIT_FIT_FILE_H_
#define PARLEY_MODULES_STATISTICS_FIT_FIT_FILE_H_

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/base/json.h"
#include "common/report/description_file.h"
#include "parley/v1/fit.pb.h"

namespace parley {

inline constexpr int kFitFormat = 1;

std::string FitToJson(const v1::Fit& fit);

// Returns InvalidArgument unless the text is a fit of a known format and model
// whose terms have finite numbers and a square covariance matrix.
absl::StatusOr<v1::Fit> FitFromJson(absl::string_view text);

// Its two steps, for a summary, which has the covariances apart from the terms.
absl::StatusOr<v1::Fit> FitInJson(const Json& json);
absl::Status CheckCovariance(const v1::Fit& fit);

// Returns the degrees of freedom of the fit's intervals and p-values, as
// distributions.h takes them: infinity for the normal distribution.
double TestDegrees(const v1::Fit& fit);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_FIT_FIT_FILE_H_

// The table of an exact fit: ratios, intervals, tests and their caveats.
#ifndef PARLEY_COMMON_STATISTICS_FIT_SUMMARY_H_
#define PARLEY_COMMON_STATISTICS_FIT_SUMMARY_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/base/json.h"
#include "parley/v1/fit.pb.h"

namespace parley {

inline constexpr double kUsualLevel = 0.95;

struct FitSummary {
  // The fit without its covariances, with "level", "ratio_name", the three
  // members below, and for each term its interval, test and ratio.
  Json json;
  std::vector<std::string> heading;
  // A head, and a line for each term. Names are not escaped.
  std::vector<std::vector<std::string>> table;
  std::vector<std::string> notes;
};

// Intervals and tests are Wald's, as in R's confint.default and summary.glm; a
// linear regression has those of Student's t. Requires 0 < level < 1.
FitSummary SummarizeFit(const v1::Fit& fit, double level);

// Reads the fit, without covariances, from the JSON of a summary. Returns
// InvalidArgument if it is damaged or has another format.
absl::StatusOr<v1::Fit> FitOfSummary(const Json& summary);

}  // namespace parley

#endif  // PARLEY_COMMON_STATISTICS_FIT_SUMMARY_H_

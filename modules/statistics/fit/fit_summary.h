// The table of an exact fit: ratios, intervals, tests and their caveats.
#ifndef PARLEY_MODULES_STATISTICS_FIT_FIT_SUMMARY_H_
#define PARLEY_MODULES_STATISTICS_FIT_FIT_SUMMARY_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/base/json.h"
#include "parley/v1/fit.pb.h"
#include "parley/v1/provenance.pb.h"

namespace parley {

inline constexpr double kUsualLevel = 0.95;

// A fit, and the question that it answers.
struct AnsweredFit {
  v1::Fit fit;
  v1::Provenance provenance;
};

// A head and the other lines. The last cell of a shorter line spans the rest.
using SummaryTable = std::vector<std::vector<std::string>>;

// One of a fit's further analyses.
struct SummarySection {
  std::string title;
  SummaryTable table;
  std::string note;
  // If the table has a term's estimates by site, the index of that term.
  std::optional<int> term = {};
};

// Its texts are not escaped.
struct FitSummary {
  Json json;  // What `parley summary --json` prints (see METHODS.md).
  // The flat objects of `parley summary --csv`: the terms, and then the lines
  // of any further analyses.
  Json records;
  std::vector<std::string> heading;
  std::vector<std::string> provenance;
  SummaryTable table;  // It has a line for each term.
  std::vector<SummarySection> sections;
  std::vector<std::string> notes;
};

// Intervals and tests are Wald's, as in R's confint.default and summary.glm; a
// linear regression has those of Student's t. Requires 0 < level < 1.
FitSummary SummarizeFit(const AnsweredFit& answered, double level);

// Reads the fit from the JSON of a summary. Those of Parley 0.3 have no
// covariances. Returns InvalidArgument if it is damaged or has another format.
absl::StatusOr<AnsweredFit> FitOfSummary(const Json& summary);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_FIT_FIT_SUMMARY_H_

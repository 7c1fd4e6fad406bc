// Finds out what `--target` is to predict, and from which columns.
#ifndef PARLEY_MODULES_STATISTICS_CLI_CHOICE_OUTCOME_H_
#define PARLEY_MODULES_STATISTICS_CLI_CHOICE_OUTCOME_H_

#include <cstdint>
#include <set>
#include <string>

#include "absl/status/statusor.h"
#include "modules/statistics/cli/analysis_sites.h"
#include "parley/v1/run.pb.h"

namespace parley {

struct ChoiceOutcome {
  enum class Kind { kNumbers, kTwoClasses, kClasses };

  Kind kind = Kind::kNumbers;
  int64_t rows = 0;  // Of all sites.
  // Says which rows of the files are held out together, if any are.
  std::string grouping = {};
  // Columns of whole numbers that may number the persons.
  std::set<std::string> doubtful = {};
  // Real sites withhold rare values, so the classes may be a quantity's values.
  bool may_be_quantity = false;
  double rows_per_person = 1;  // In the file that has the most.
};

// Reads the sites' files, and limits `config` to the columns that can be
// features. Real sites describe the outcome instead, in a run of their queue.
// `family` is empty, or the flag of that name. Fails as AnalysisSites::Run.
absl::StatusOr<ChoiceOutcome> FindOutcome(const AnalysisSites& sites,
                                          const std::string& family,
                                          v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_CLI_CHOICE_OUTCOME_H_

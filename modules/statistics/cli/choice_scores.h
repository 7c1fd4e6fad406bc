// Scores the models that `--target` compares, and puts the scores into words.
#ifndef PARLEY_MODULES_STATISTICS_CLI_CHOICE_SCORES_H_
#define PARLEY_MODULES_STATISTICS_CLI_CHOICE_SCORES_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/json.h"
#include "modules/statistics/cli/run_place.h"

namespace parley {

// A model's results on held-out rows.
struct HeldOutScore {
  bool empty() const { return rows == 0 || !numbers.contains("loss"); }
  // Returns the accuracy or the RMSE with its interval, and a second measure.
  // Without `independent` rows or persons, it has no interval.
  std::string ToText(std::optional<double> independent) const;
  Json ToJson() const;

  int64_t rows = 0;
  std::map<std::string, double> numbers = {};
  // The share of rows that sites may have left out for their rare values. The
  // model is probably wrong on those.
  double lacking = 0;
};

// A finished run of a choice.
struct ChoiceRun {
  // Reads the run's report. Fails as FetchReportPage does.
  static absl::StatusOr<ChoiceRun> Read(RunPlace place);

  // The score is empty if no site has held out rows.
  HeldOutScore Score() const;
  // Returns whether a site has reported several rows for one person.
  bool HasRepeatedPersons() const;
  // Returns the round of the run's model.
  int64_t Round() const;
  // Returns the columns that matter most, the first one most: by their gain in
  // trees, or by the spread that they cause in a linear model's predictions.
  absl::StatusOr<std::vector<std::string>> MainColumns() const;
  // Returns no names for a quantity.
  absl::StatusOr<std::vector<std::string>> Classes() const;

  RunPlace place;
  Json report;
};

// Scores the model of a run on files at the rows that it would have held out of
// `files`, which have the form of --data.
absl::StatusOr<HeldOutScore> ScoreOnFiles(
    const RunPlace& place, const std::vector<std::string>& files);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_CLI_CHOICE_SCORES_H_

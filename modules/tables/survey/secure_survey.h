// The survey of a run with privacy.secure_sum and without privacy.dp. It fits
// the same preparation as a plain survey, from sums alone. If the run
// PoolsCategories, it also keeps those that are frequent only in total.
#ifndef PARLEY_MODULES_TABLES_SURVEY_SECURE_SURVEY_H_
#define PARLEY_MODULES_TABLES_SURVEY_SECURE_SURVEY_H_

#include <memory>
#include <string>
#include <vector>

#include "modules/tables/survey/questionnaire.h"

namespace parley {

// `columns` are those that need statistics.
std::unique_ptr<Questionnaire> MakeSecureQuestionnaire(
    const v1::RunConfig& config, std::vector<v1::PrepareColumn> columns);

// Returns the sketch's string for a value of the question's column `place`.
std::string SketchedValue(int place, const std::string& value);

// Returns a client's answer, given its SummarizeOwn. Returns InvalidArgument if
// the question is invalid.
absl::StatusOr<Tally> TallySummary(const v1::SurveyQuestion& question,
                                   const v1::DataSummary& summary);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SURVEY_SECURE_SURVEY_H_

// The coordinator's side of the survey of a run with privacy.dp. It sets
// privacy.dp.rows and scales the numeric columns from noised counts alone.
#ifndef PARLEY_MODULES_TABLES_SURVEY_DP_SURVEY_H_
#define PARLEY_MODULES_TABLES_SURVEY_DP_SURVEY_H_

#include <memory>
#include <vector>

#include "modules/tables/survey/questionnaire.h"
#include "modules/tables/survey/survey_result.h"

namespace parley {

// `columns` are those that need statistics, and `clients` have sent their
// column names. The questions' shares add up to at most 1.
std::unique_ptr<Questionnaire> MakeDpQuestionnaire(
    const v1::RunConfig& config, const std::vector<v1::PrepareColumn>& columns,
    const std::vector<ClientSummary>& clients);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SURVEY_DP_SURVEY_H_

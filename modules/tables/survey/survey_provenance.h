// Finds the provenance of a run from its survey or from data.train.
#ifndef PARLEY_MODULES_TABLES_SURVEY_SURVEY_PROVENANCE_H_
#define PARLEY_MODULES_TABLES_SURVEY_SURVEY_PROVENANCE_H_

#include <string>
#include <vector>

#include "modules/tables/survey/questionnaire.h"
#include "modules/tables/survey/survey_result.h"
#include "parley/v1/provenance.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

// A call of ApplySurvey, which has turned `asked` into `completed`.
struct AppliedSurvey {
  const std::vector<ClientSummary>& clients;  // In ascending order.
  const Questionnaire* answered;
  const v1::RunConfig& asked;
  const v1::RunConfig& completed;
  const SurveyNotes& notes;
};

// Its warnings are the notes that are not about dropped columns.
v1::Provenance SurveyProvenance(const AppliedSurvey& survey);

// Reads data.train. `config` has its facts stated, and `written` is the data
// section of the user's run file, which lists any columns that were dropped.
v1::Provenance TrainProvenance(const v1::RunConfig& config,
                               const v1::Data& written);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SURVEY_SURVEY_PROVENANCE_H_

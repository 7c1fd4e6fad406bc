// Computes a client's answer to one message of a survey.
#ifndef PARLEY_MODULES_TABLES_CLIENT_SURVEY_JOB_H_
#define PARLEY_MODULES_TABLES_CLIENT_SURVEY_JOB_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "client/privacy/run_privacy.h"
#include "client/session/session_driver.h"
#include "common/base/warning.h"
#include "modules/tables/answers/declared_table.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// Sets `survey`, `count` and `table` of `options` so that they read the data
// that `spec` names (own_data_form.h), or the run's data set in `options.site`.
void AnswerSurveysFrom(const std::string& spec, SessionDriverOptions& options);

// Returns the warnings about the site's table. With privacy.dp, those that one
// row can cause stay in the site's log.
Warnings WarningsForAnalyst(const v1::RunConfig& config,
                            const SessionDriverOptions& options);

// Returns a summary, an answer, or a failure that the coordinator may retry.
// After an error, the client leaves the run.
absl::StatusOr<v1::Surveyed> AnswerSurvey(const v1::Survey& survey,
                                          const SessionDriverOptions& options,
                                          DeclaredTable& table,
                                          RunPrivacy& privacy);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CLIENT_SURVEY_JOB_H_

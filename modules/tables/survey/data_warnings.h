// Warnings about a run's tables: different units or spellings, codes for
// missing values, and values that do not fit the run's preparation.
#ifndef PARLEY_MODULES_TABLES_SURVEY_DATA_WARNINGS_H_
#define PARLEY_MODULES_TABLES_SURVEY_DATA_WARNINGS_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/base/warning.h"
#include "common/data/csv/csv_options.h"
#include "modules/tables/survey/survey_result.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns the survey's warnings in a run's folder of Parley 0.3 or earlier.
Warnings ReadDataWarnings(const std::string& folder);

// Compares the clients' summaries, from which `config` has been completed.
Warnings SurveyWarnings(const std::vector<ClientSummary>& clients,
                        const v1::RunConfig& config);

// The functions below read a prepared CSV file. They return no warnings for
// other data, or if it cannot be read, which loading it reports.

// Checks data.train, and compares its parts if a column divides them. Returns
// none with privacy.dp, because these warnings go into the report.
Warnings TrainWarnings(const v1::RunConfig& config);

// Compares the rows that a model is to predict with the data of `trained`, and
// logs what is unusual. `csv` must read the model's inputs as its features.
// Returns InvalidArgument for a strong sign of bad data.
// A table that cannot be read passes, because reading it reports that.
absl::Status CheckRowsToPredict(const CsvOptions& csv, v1::RunConfig trained);
// The same for labelled rows, which `spec` names (own_data_form.h).
absl::Status CheckRowsToEvaluate(const std::string& spec,
                                 const v1::RunConfig& trained);

// The coordinator cannot compare a site that joins late, or any site under a
// secure sum. Returns an error if the pooled preparation shows that this site
// has other units or spellings than the others. The message has none of the
// site's figures.
absl::Status CheckOwnAgainstPooled(const std::string& spec,
                                   const v1::RunConfig& config);

// For a run whose coordinator has no statistics by client, returns the
// warnings about the client's data. They must not leave the site.
Warnings OwnDataWarnings(const std::string& spec, const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SURVEY_DATA_WARNINGS_H_

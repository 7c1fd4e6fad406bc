// The survey: before the first round, clients report statistics that determine
// how columns are prepared and any model sizes that the run file omits.
#ifndef PARLEY_MODULES_TABLES_SURVEY_SURVEY_H_
#define PARLEY_MODULES_TABLES_SURVEY_SURVEY_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/config/survey_needs.h"
#include "common/data/source.h"
#include "modules/tables/survey/survey_result.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/summary.pb.h"

namespace parley {

class Declarations;

// Returns the number of clients that the survey waits for.
int SurveyedClients(const v1::RunConfig& config);

// Returns how the survey reads the data that `spec` names (own_data_form.h).
absl::StatusOr<DataSource> SurveyedSource(const std::string& spec,
                                          const v1::RunConfig& config);

// Summarizes that data's training rows. With privacy.dp, it only names columns.
// Returns InvalidArgument if the data does not match the run or the summary is
// too large to send. Other errors are as for LoadOwn. If `site` is not null,
// the sums are declared to it, each under its column's name.
absl::StatusOr<v1::DataSummary> SummarizeOwn(const std::string& spec,
                                             const v1::RunConfig& config,
                                             Declarations* site = nullptr);

// Returns the part of a summary that is not a statistic. A run with `privacy`
// gets nothing else from a single client.
v1::DataSummary WithoutStatistics(const v1::DataSummary& summary);

// Like SummarizeOwn, for the training rows of data.train, which must be CSV.
absl::StatusOr<v1::DataSummary> SummarizeTrain(const v1::RunConfig& config);
// The same for these `rows` of data.train, in ascending order.
absl::StatusOr<v1::DataSummary> SummarizeTrain(
    const v1::RunConfig& config, const std::vector<int64_t>& rows);

// Like ApplySurvey, but fits data.prepare to the training rows of data.train.
// With privacy.dp, it spends the survey's budget, and each call draws new
// noise.
absl::StatusOr<SurveyNotes> PrepareTrain(v1::RunConfig* config);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SURVEY_SURVEY_H_

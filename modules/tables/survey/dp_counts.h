// A client's exact answers to the survey of a run with privacy.dp. They must
// get noise before they leave the client.
#ifndef PARLEY_MODULES_TABLES_SURVEY_DP_COUNTS_H_
#define PARLEY_MODULES_TABLES_SURVEY_DP_COUNTS_H_

#include <string>

#include "absl/status/statusor.h"
#include "common/privacy/tally.h"
#include "modules/tables/csv/csv.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/survey.pb.h"

namespace parley {

// Every answer has this many zeros as the entry "blanks". Their sum shows how
// much noise the other counts have, however the clients have shared it.
inline constexpr int kBlankCounts = 256;

// Returns the number of histograms in the answer.
inline int CountedColumns(const v1::SurveyQuestion& question) {
  return question.columns_size() + (question.target() ? 1 : 0);
}

// Counts over all rows of the file, including those that are held out. A person
// or client contributes the mean of its rows. A field's content never causes an
// error. Returns InvalidArgument if the question is invalid or the file is not
// a table with the run's columns.
absl::StatusOr<ExactCounts> CountCsv(CsvOptions csv,
                                     const v1::RunConfig& config,
                                     const v1::SurveyQuestion& question);

// The same for the data that `spec` names (own_data_form.h).
absl::StatusOr<ExactCounts> CountOwn(const std::string& spec,
                                     const v1::RunConfig& config,
                                     const v1::SurveyQuestion& question);

// The same for data of which only the number of protected units is known.
absl::StatusOr<ExactCounts> CountOnlyUnits(int64_t units,
                                           const v1::RunConfig& config,
                                           const v1::SurveyQuestion& question);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SURVEY_DP_COUNTS_H_

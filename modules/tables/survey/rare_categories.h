// A site's part in a survey that applies data.prepare.min_rows to a category's
// rows at all sites together.
#ifndef PARLEY_MODULES_TABLES_SURVEY_RARE_CATEGORIES_H_
#define PARLEY_MODULES_TABLES_SURVEY_RARE_CATEGORIES_H_

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "common/privacy/tally.h"
#include "modules/tables/answers/site_threshold.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/summary.pb.h"
#include "parley/v1/survey.pb.h"

namespace parley {

// Returns the run for which TallyRareCategories summarizes the data. Such a
// summary has every value, and must not leave the site.
v1::RunConfig WithRareValues(v1::RunConfig config);

// Like TallySummary, for a question that sets `rare` or has no columns.
// `summarize` is the site's SummarizeOwn. Returns InvalidArgument unless the
// run PoolsCategories.
absl::StatusOr<Tally> TallyRareCategories(
    const v1::SurveyQuestion& question, const v1::RunConfig& config,
    const SiteThreshold& threshold,
    absl::FunctionRef<absl::StatusOr<v1::DataSummary>(const v1::RunConfig&)>
        summarize);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SURVEY_RARE_CATEGORIES_H_

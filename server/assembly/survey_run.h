// Assembles the survey or description that precedes a run.
#ifndef PARLEY_SERVER_ASSEMBLY_SURVEY_RUN_H_
#define PARLEY_SERVER_ASSEMBLY_SURVEY_RUN_H_

#include <memory>

#include "absl/status/statusor.h"
#include "server/round/survey_driver.h"

namespace parley {

// Locks the run's folder and opens its files. Returns the errors of
// RunStore::Open and of the file system. With `awaits_downloads`, a description
// ends only when its sites have fetched the results.
absl::StatusOr<std::unique_ptr<SurveyDriver>> AssembleSurvey(
    BasicDriverOptions options, bool awaits_downloads,
    SurveyDriver::OnSurveyed on_surveyed);

}  // namespace parley

#endif  // PARLEY_SERVER_ASSEMBLY_SURVEY_RUN_H_

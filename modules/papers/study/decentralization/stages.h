// Runs a study's two stages: a step-size grid, then seeds at the best values.
#ifndef PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_STAGES_H_
#define PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_STAGES_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "modules/papers/study/decentralization/results.h"
#include "modules/papers/study/pipeline/study_runner.h"

namespace parley::decentralization {

// Runs results->study and stores the available results in results->settings.
// Fails if `executor` fails or a finished cell's output cannot be read.
absl::Status RunStages(CellExecutor& executor, Results* results);

// Returns the cells with these names, among all that either stage could run.
std::vector<Cell> CellsNamed(const v1::StudyConfig& study,
                             const std::vector<std::string>& names);

}  // namespace parley::decentralization

#endif  // PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_STAGES_H_

// Compares a linear model with boosted trees, and trains the better one.
#ifndef PARLEY_MODULES_STATISTICS_CLI_MODEL_CHOOSER_H_
#define PARLEY_MODULES_STATISTICS_CLI_MODEL_CHOOSER_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/json.h"
#include "modules/statistics/cli/analysis_sites.h"
#include "modules/statistics/cli/choice_outcome.h"
#include "modules/statistics/cli/choice_scores.h"

namespace parley {

struct ChosenModel {
  ChoiceRun run;         // It has trained on all rows.
  v1::RunConfig config;  // Its run file, without defaults.
  Json scores;           // Of the candidates, and of each site alone.
};

// `config` has `choice`, the outcome and the rows, and no model. Each candidate
// is a run of its own. If one of them fails, the other is chosen, and the
// findings say why. Otherwise it fails as AnalysisSites::Run does.
absl::StatusOr<ChosenModel> ChooseModel(const AnalysisSites& sites,
                                        const ChoiceOutcome& outcome,
                                        const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_CLI_MODEL_CHOOSER_H_

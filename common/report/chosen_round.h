// What a report shows of the round that a run has chosen as its result.
#ifndef PARLEY_COMMON_REPORT_CHOSEN_ROUND_H_
#define PARLEY_COMMON_REPORT_CHOSEN_ROUND_H_

#include <string>

#include "absl/status/status.h"
#include "common/report/report_run.h"
#include "parley/v1/run.pb.h"

namespace parley {

// If the run ChoosesBest, and is a gossip run or `folder` has its best model,
// sets run->chosen to the results of that model's round.
// Fails if one of the files is damaged.
absl::Status ReadChosenRound(const std::string& folder,
                             const v1::RunConfig& config, ReportRun* run);

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_CHOSEN_ROUND_H_

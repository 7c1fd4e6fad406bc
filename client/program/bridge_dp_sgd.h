// Row-level differential privacy for the model of a script. The script only
// sums clipped gradients; this program does the rest of DP-SGD.
#ifndef PARLEY_CLIENT_PROGRAM_BRIDGE_DP_SGD_H_
#define PARLEY_CLIENT_PROGRAM_BRIDGE_DP_SGD_H_

#include <cstdint>
#include <memory>

#include "absl/status/statusor.h"
#include "client/sdk/trainer.h"
#include "common/bridge/bridge.h"
#include "common/privacy/tally.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/survey.pb.h"

namespace parley {

// Returns a trainer that works only through AsPrivate. `script` begins and ends
// the run that has the number `run` on `bridge`, which is borrowed.
std::unique_ptr<Trainer> MakePrivateBridgeTrainer(
    std::unique_ptr<Trainer> script, Bridge* bridge, uint64_t run, int32_t part,
    v1::RunConfig config);

// Answers a survey's question for the number of the script's training units.
// Returns FailedPrecondition if the script cannot protect them in this run.
absl::StatusOr<ExactCounts> CountScriptsUnits(
    Bridge* bridge, int32_t part, const v1::RunConfig& config,
    const v1::SurveyQuestion& question);

}  // namespace parley

#endif  // PARLEY_CLIENT_PROGRAM_BRIDGE_DP_SGD_H_

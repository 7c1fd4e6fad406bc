// Simulates a cell by peers in lockstep.
#ifndef PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_LOCKSTEP_RUN_H_
#define PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_LOCKSTEP_RUN_H_

#include "absl/status/status.h"
#include "modules/papers/study/pipeline/study_runner.h"
#include "tools/sim/simulator.h"

namespace parley::decentralization {

// Simulates a run that RunOf created, using only config, folder, on_round and
// keep_going of `options`. Writes status.json, model.safetensors and, for
// measured rounds, metrics.jsonl. The model's BatchNorm statistics, if any,
// are recomputed on the training rows. A run that diverges is recorded as
// failed but returns OK. A control reports its twin's "consensus". Returns
// Cancelled if interrupted, or a data or file system error.
absl::Status RunInLockstep(const SimulatorOptions& options);

// Returns rules that simulate in lockstep and accept divergence as a result.
CellRules Rules();

}  // namespace parley::decentralization

#endif  // PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_LOCKSTEP_RUN_H_

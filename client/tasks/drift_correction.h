// Keeps a site's local steps from leading away from the pooled model.
#ifndef PARLEY_CLIENT_TASKS_DRIFT_CORRECTION_H_
#define PARLEY_CLIENT_TASKS_DRIFT_CORRECTION_H_

#include <memory>

#include "client/sdk/trainer.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns `trainer` itself unless the run has correct_drift.
std::unique_ptr<Trainer> WithDriftCorrection(std::unique_ptr<Trainer> trainer,
                                             const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_CLIENT_TASKS_DRIFT_CORRECTION_H_

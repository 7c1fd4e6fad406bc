// Stops a run if a site seems to have exchanged the two classes of its outcome.
#ifndef PARLEY_CLIENT_TASKS_EXCHANGED_CLASSES_H_
#define PARLEY_CLIENT_TASKS_EXCHANGED_CLASSES_H_

#include <memory>

#include "client/sdk/trainer.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns `trainer` itself unless the run guards a few sites against accidents.
std::unique_ptr<Trainer> WithCheckOfClasses(std::unique_ptr<Trainer> trainer,
                                            const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_CLIENT_TASKS_EXCHANGED_CLASSES_H_

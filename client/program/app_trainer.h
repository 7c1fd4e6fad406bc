// Runs the Flower apps of a site's file, each run in a process of its own.
#ifndef PARLEY_CLIENT_PROGRAM_APP_TRAINER_H_
#define PARLEY_CLIENT_PROGRAM_APP_TRAINER_H_

#include <memory>

#include "client/sdk/trainer.h"
#include "parley/v1/site.pb.h"

namespace parley {

// Fills in the apps' names. Returns InvalidArgument if an app's pyproject.toml,
// its node config or the Python packages are unusable. Runs none of their code.
absl::Status OpenSiteApps(v1::Site& site);

// `site` is from LimitsForApp. If the ClientApp's process dies or exceeds
// max_task_minutes, that fails one message, and the next starts another
// process.
std::unique_ptr<Trainer> MakeAppTrainer(const v1::Site& site,
                                        v1::RunConfig config);

}  // namespace parley

#endif  // PARLEY_CLIENT_PROGRAM_APP_TRAINER_H_

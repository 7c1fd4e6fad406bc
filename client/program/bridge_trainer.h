// A trainer whose work is done by the script at the other end of a bridge.
#ifndef PARLEY_CLIENT_PROGRAM_BRIDGE_TRAINER_H_
#define PARLEY_CLIENT_PROGRAM_BRIDGE_TRAINER_H_

#include <memory>
#include <optional>

#include "client/sdk/trainer.h"
#include "common/bridge/bridge.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Borrows `bridge`, which the trainers of several runs may share. Train moves
// its parameters into shared memory, where the script changes them in place, so
// a vector that is reused in later rounds is never copied again.
std::unique_ptr<Trainer> MakeBridgeTrainer(Bridge* bridge, v1::RunConfig config,
                                           std::optional<int32_t> part);

}  // namespace parley

#endif  // PARLEY_CLIENT_PROGRAM_BRIDGE_TRAINER_H_

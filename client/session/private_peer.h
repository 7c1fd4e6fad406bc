// Differential privacy for a gossip peer. Only its trainer reads its rows, so
// all that it sends is computed from noised results.
#ifndef PARLEY_CLIENT_SESSION_PRIVATE_PEER_H_
#define PARLEY_CLIENT_SESSION_PRIVATE_PEER_H_

#include <memory>

#include "absl/status/statusor.h"
#include "client/privacy/dp_client.h"
#include "client/sdk/trainer.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns a trainer whose results `dp` has noised and charged. That must have
// been configured with `trainer`. Refuses a run in which the peer would read
// its rows in another way. `has_part` says whether they are a partition of
// data.train.
absl::StatusOr<std::unique_ptr<Trainer>> ProtectPeer(
    std::unique_ptr<Trainer> trainer, std::shared_ptr<DpClient> dp,
    const v1::RunConfig& config, const ParameterSpec& spec, bool has_part);

// The same for a peer without a session. If it `resumes`, its ledger must know
// the run.
absl::StatusOr<std::unique_ptr<Trainer>> ProtectPeer(
    std::unique_ptr<Trainer> trainer, PrivacySetup setup,
    const v1::RunConfig& config, const ParameterSpec& spec, bool has_part,
    bool resumes = false);

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_PRIVATE_PEER_H_

// Starts a peer from its checkpoints.
#ifndef PARLEY_CLIENT_GOSSIP_CHECKPOINTS_RESTORE_STATE_H_
#define PARLEY_CLIENT_GOSSIP_CHECKPOINTS_RESTORE_STATE_H_

#include "absl/status/status.h"
#include "client/gossip/checkpoints/checkpoint_store.h"
#include "client/gossip/gossip_driver.h"
#include "client/gossip/peer_state.h"

namespace parley {

// Makes a peer of ad_psgd continue from its newest checkpoint, if it has one.
void ResumeFromNewest(const CheckpointStore& checkpoints,
                      GossipDriverOptions* node);

// Loads `options.resumes_from` into `state`, or records that the run is at its
// start. Passes on the errors of CheckpointStore::Load.
absl::Status RestoreState(CheckpointStore& store, GossipDriverOptions& options,
                          PeerState& state);

}  // namespace parley

#endif  // PARLEY_CLIENT_GOSSIP_CHECKPOINTS_RESTORE_STATE_H_

// Measures a peer's model together with the others' between rounds
// (diagnostics.average_direction), and saves it (gossip.keep_ensemble).
#ifndef PARLEY_CLIENT_PROGRAM_PEER_WATCHER_H_
#define PARLEY_CLIENT_PROGRAM_PEER_WATCHER_H_

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "client/gossip/gossip_driver.h"
#include "client/gossip/gossip_run.h"
#include "client/gossip/round_watcher.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/site.pb.h"

namespace parley {

struct PeerWatcherOptions {
  v1::RunConfig config;  // filled, its facts stated
  std::string folder;    // parent of the ensemble's folder
  // Limits on the memory and the time of a measurement.
  int64_t max_model_bytes = 0;
  v1::Site site;
};

// Returns a watcher, which must outlive the driver made from `run` and `seams`,
// or null if the run needs none. On the first peer, it fails like
// AverageDirectionMeter::Create, or with FailedPrecondition if the models
// together are too large. If a peer becomes the first later, or cannot save a
// model, the error is logged and training continues.
absl::StatusOr<std::unique_ptr<RoundWatcher>> MakePeerWatcher(
    PeerWatcherOptions options, const GossipRun& run,
    const GossipDriverSeams& seams);

}  // namespace parley

#endif  // PARLEY_CLIENT_PROGRAM_PEER_WATCHER_H_

#include "client/gossip/checkpoints/restore_state.h"

#include <algorithm>
#include <vector>

#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/wire/peer_checkpoint.h"

namespace parley {

void ResumeFromNewest(const CheckpointStore& checkpoints,
                      GossipDriverOptions* node) {
  const std::vector<v1::PeerCheckpoint> held = checkpoints.List();
  if (held.empty() || held.back().round() == 0) return;
  node->resumes_from = held.back();
  node->machine.first_round = held.back().round() + 1;
  LogInfo("resuming from this peer's checkpoint of step ", held.back().round());
}

absl::Status RestoreState(CheckpointStore& store, GossipDriverOptions& options,
                          PeerState& state) {
  GossipMachineOptions& machine = options.machine;
  const v1::PeerCheckpoint now = CheckpointHead(
      machine.hello.epoch(), options.graph_epoch, machine.first_round - 1,
      machine.names.list(), machine.hello.index());
  const auto visit = [&state](StateVisitor& visitor) { state.Visit(visitor); };
  if (const auto& from = options.resumes_from) {
    // The initial state needs no file.
    const absl::Status loaded = store.Load(*from, visit);
    if (from->round() > 0) PARLEY_RETURN_IF_ERROR(loaded);
    state.OnLoaded(machine.first_round,
                   from->round() == now.round() &&
                       from->graph_epoch() == now.graph_epoch() &&
                       from->names_hash() == now.names_hash());
    machine.resumes = true;
    machine.rows = state.rows();
    machine.largest_norm = state.largest_norm();
    machine.common = state.common();
  } else if (!machine.joins && now.round() == 0) {
    // Training goes on without checkpoints, as it does if a later one fails.
    const auto file = store.Write(now, visit);
    const absl::Status saved =
        file.ok() ? store.Commit(now, **file) : file.status();
    if (!saved.ok()) LogWarning("cannot save a checkpoint: ", saved.message());
  }
  return absl::OkStatus();
}

}  // namespace parley

// What peers and their coordinator must agree on about gossip checkpoints.
#ifndef PARLEY_COMMON_WIRE_PEER_CHECKPOINT_H_
#define PARLEY_COMMON_WIRE_PEER_CHECKPOINT_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/str_join.h"
#include "common/wire/checksum.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// A peer that keeps crashing takes the others back to one cut only so often.
inline constexpr int kMaxRollbacks = 2;

// The most entries of PeerCheckpoint.losses.
inline constexpr int kMaxCheckpointLosses = 11;

// The largest epoch, round or ballot number that a peer may state.
inline constexpr int64_t kMaxPeerCounter = int64_t{1} << 40;
inline bool IsPeerCounter(int64_t n) { return n >= 0 && n <= kMaxPeerCounter; }

// Describes the state of peer `index` of `names` after `round`.
inline v1::PeerCheckpoint CheckpointHead(int64_t epoch, int64_t graph_epoch,
                                         int64_t round,
                                         const std::vector<std::string>& names,
                                         int index) {
  v1::PeerCheckpoint head;
  head.set_epoch(epoch);
  head.set_round(round);
  head.set_graph_epoch(graph_epoch);
  head.set_index(index);
  head.set_peers(static_cast<int>(names.size()));
  head.set_names_hash(Checksum(absl::StrJoin(names, " ")));
  return head;
}

// Returns whether any member of a journal's membership could resume.
inline bool AnyKeepsCheckpoints(const v1::Membership& membership) {
  for (const v1::Membership::Member& member : membership.member()) {
    if (member.keeps_checkpoints()) return true;
  }
  return false;
}

}  // namespace parley

#endif  // PARLEY_COMMON_WIRE_PEER_CHECKPOINT_H_

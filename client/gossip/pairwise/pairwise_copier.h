// Copies a neighbour's model for a peer that has restarted without its own.
#ifndef PARLEY_CLIENT_GOSSIP_PAIRWISE_PAIRWISE_COPIER_H_
#define PARLEY_CLIENT_GOSSIP_PAIRWISE_PAIRWISE_COPIER_H_

#include <set>

#include "client/gossip/pairwise/pairwise_links.h"

namespace parley::pairwise_parts {

// Averaging with the initial model would undo much of the others' training.
class PairwiseCopier {
 public:
  PairwiseCopier(const Context* context, PairwiseLinks* links)
      : context_(*context), links_(*links) {}

  // The neighbour has trained while this peer has only the initial model.
  void AddSource(int peer);
  // Returns whether the peer must neither train nor exchange yet.
  bool is_needed() const { return stage_ != Stage::kIdle; }
  // Asks a neighbour if none is sending. Returns an error if none does for
  // long.
  absl::Status Advance();
  absl::Time WakeAt() const;

  // These return whether the event belonged to the copy.
  bool OnMessage(int peer, const v1::PeerMessage& message);
  bool OnPayload(int peer);
  bool OnStaged();
  void OnActivity(int peer);

 private:
  enum class Stage { kIdle, kWanted, kApplying };

  bool IsReceivingFrom(int peer) const {
    return stage_ == Stage::kWanted && links_.Get(peer).link == link_;
  }

  const Context& context_;
  PairwiseLinks& links_;
  Stage stage_ = Stage::kIdle;
  bool has_copied_ = false;
  std::set<int> sources_;
  uint64_t link_ = 0;  // Over which the model was last requested.
  absl::Time moved_at_;
};

}  // namespace parley::pairwise_parts

#endif  // PARLEY_CLIENT_GOSSIP_PAIRWISE_PAIRWISE_COPIER_H_

// Finds out how many rows each peer has, for gossip.weights.
#ifndef PARLEY_CLIENT_GOSSIP_ROW_WEIGHER_H_
#define PARLEY_CLIENT_GOSSIP_ROW_WEIGHER_H_

#include <map>
#include <optional>
#include <set>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/gossip/gossip_events.h"
#include "client/gossip/gossip_parts.h"
#include "common/features/outliers.h"

namespace parley {

// A peer's sizes are those that its first local training reports.
// Every peer passes what it learns on to its neighbours, so no coordinator is
// needed. Pure, and without effect if the run has equal weights.
class RowWeigher {
 public:
  explicit RowWeigher(const GossipMachineOptions& options);

  // These return what is new, to be sent to all neighbours.
  std::optional<v1::PeerMessage> OnTrained(const gossip_event::Trained& trained,
                                           absl::Time now);
  std::optional<v1::PeerMessage> Merge(const v1::PeerRows& received);
  // Returns all that is known, to be sent over a new link.
  std::optional<v1::PeerMessage> All() const;
  void Renumber(const gossip_effect::ChangeEpoch& change);

  // Returns whether the local change can be weighed. The first one waits for
  // the rows of all peers, or for a limited time. Later ones do not wait for
  // peers that have joined.
  bool IsReady(absl::Time now) const;
  absl::Time WakeAt(absl::Time now) const;
  // Until then, the others lack this peer's rows and wait for them.
  bool has_trained() const { return trainings_ > 0; }
  // Returns the effect that weighs it, if one is needed. Requires IsReady.
  // Returns an error if this peer's changes keep being outliers.
  absl::StatusOr<std::optional<gossip_effect::Weigh>> Weigh();

 private:
  static std::optional<v1::PeerMessage> MessageOf(const PeerSizes& rows);
  void AgreeOnValues();
  bool IsOutlier() const;
  // Returns the harmonic mean, by rows, of the reach of the peers' first steps.
  double MeanReach() const;

  const GossipMachineOptions::RowWeights weights_;
  const std::function<double(double)> reach_;
  const bool equal_steps_;
  const absl::Duration patience_;
  int self_;
  int peers_;
  const double saved_rows_;  // From the checkpoint, or 0.
  bool is_shared_;           // As GossipMachineOptions::shared_sizes.
  std::shared_ptr<PeerSizes> rows_;
  std::set<int> without_rows_;  // The peers that have had nothing to train.
  const std::string name_;
  PeerSize latest_;        // Of this peer's latest training.
  double model_norm_ = 0;  // Likewise.
  int64_t trainings_ = 0;
  double largest_norm_;  // Of this peer's changes that have counted.
  OutlierRounds outliers_;
  CommonValues common_;  // Each is fixed once it is known.
  absl::Time deadline_ = absl::InfiniteFuture();
};

}  // namespace parley

#endif  // PARLEY_CLIENT_GOSSIP_ROW_WEIGHER_H_

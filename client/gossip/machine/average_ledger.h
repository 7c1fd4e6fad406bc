// The outcomes of exact averages, across rounds and epochs.
#ifndef PARLEY_CLIENT_GOSSIP_MACHINE_AVERAGE_LEDGER_H_
#define PARLEY_CLIENT_GOSSIP_MACHINE_AVERAGE_LEDGER_H_

#include <cstdint>
#include <optional>

#include "client/gossip/machine/context.h"
#include "client/gossip/machine/neighbour_links.h"

namespace parley::gossip_parts {

// An exact average is applied by all of its peers or by none. It is committed
// once all have promised that they hold it. A peer that has promised is in
// doubt until it learns the outcome, possibly from another peer or in a later
// epoch: on each new link, peers first state what they have applied. If no
// remaining peer knows, nobody applies it. So whichever peer dies at whichever
// step, all survivors that apply an average apply the same bits.
//
// There is at most one doubt. Once it is resolved, it changes the model in
// ApplySettlement().
class AverageLedger {
 public:
  AverageLedger(const Context* context, NeighbourLinks* links)
      : context_(*context), links_(*links) {}

  // Returns the round of the last average that this peer applies, or 0.
  int64_t committed() const { return committed_; }
  bool HasFinalAverage() const {
    return committed_ > context_.rounds.training_rounds();
  }
  const std::optional<Doubt>& doubt() const { return doubt_; }

  // Records the outcome of the current round's average.
  void Decide(bool committed);
  // Records the average of an epoch that has only this peer.
  void CommitAlone() { committed_ = known_ = decided_ = context_.round(); }
  // Opens a doubt about the current round's average.
  void EnterDoubt();
  // Cancels the doubt, if there is one, and applies that.
  void CancelDoubt();
  // Commits and applies an open doubt about the final average, if there is one.
  void CommitFinalDoubt();
  // Emits Settle if the doubt is resolved.
  void ApplySettlement();

  // Sends one outcome, or a summary of all, to the peers that share averages
  // with this one.
  void BroadcastOutcome(int64_t round, bool committed);
  void BroadcastSummary();

  // Returns whether the decision concerned the doubt.
  bool OnDecision(const v1::PeerStep& step, bool committed);
  // Returns whether another peer's summary has anything that this one lacks.
  bool IsNews(const v1::PeerSettle& summary) const {
    return summary.committed() > known_ || summary.decided() > decided_;
  }
  // Merges the summary. Returns whether it committed the average in doubt.
  bool OnSummary(const v1::PeerSettle& summary);
  void OnLinkUp(int peer);
  void OnNewEpoch();
  // A restarted peer may have taken part in the others' round before, so it
  // does not vouch for outcomes until it commits one or the epoch changes.
  void OnRestart() { vouches_ = false; }

 private:
  bool IsDoubtOpen() const { return doubt_ && !doubt_->outcome; }
  bool IsDoubtOpenInEpoch() const {
    return IsDoubtOpen() && doubt_->step.epoch() == context_.epoch.number();
  }
  bool SharesOutcomesWith(int peer) const;
  v1::PeerMessage Summary() const;
  void Resolve(bool committed);

  const Context& context_;
  NeighbourLinks& links_;
  int64_t committed_ = 0;
  int64_t known_ = 0;    // the last average that any peer is known to apply
  int64_t decided_ = 0;  // this epoch's outcomes are known up to this round
  bool vouches_ = true;
  std::optional<Doubt> doubt_;
};

}  // namespace parley::gossip_parts

#endif  // PARLEY_CLIENT_GOSSIP_MACHINE_AVERAGE_LEDGER_H_

#include "client/gossip/machine/average_ledger.h"

#include <algorithm>
#include <utility>

#include "common/topology/cost_model.h"

namespace parley::gossip_parts {

void AverageLedger::Decide(bool committed) {
  vouches_ |= committed;
  if (vouches_) decided_ = context_.round();
  if (committed) committed_ = known_ = context_.round();
}

void AverageLedger::EnterDoubt() {
  doubt_ = Doubt{context_.StepOf(v1::AVERAGE)};
  context_.Emit(gossip_effect::KeepDoubt{-1, doubt_->step, 1});
}

void AverageLedger::CancelDoubt() {
  if (!doubt_) return;
  Resolve(false);
  ApplySettlement();
}

// If any peer applied a final average, it was this one, which all that promised
// hold. If none did, those in doubt still end with one model instead of many.
void AverageLedger::CommitFinalDoubt() {
  if (!IsDoubtOpen()) return;
  if (doubt_->step.round() <= context_.rounds.training_rounds()) return;
  Resolve(true);
  ApplySettlement();
  BroadcastSummary();
}

void AverageLedger::ApplySettlement() {
  if (!doubt_ || !doubt_->outcome) return;
  context_.Emit(doubt_->Settlement(-1, context_.round()));
  doubt_.reset();
}

// The outcome travels both ways along the ring, to get past one dead peer.
void AverageLedger::BroadcastOutcome(int64_t round, bool committed) {
  v1::PeerStep step = context_.StepOf(v1::AVERAGE);
  step.set_round(round);
  for (const auto& [peer, n] : links_.all()) {
    if (SharesOutcomesWith(peer)) links_.SendDecision(peer, step, committed);
  }
}

void AverageLedger::BroadcastSummary() {
  for (const auto& [peer, n] : links_.all()) {
    if (SharesOutcomesWith(peer)) links_.Send(peer, Summary());
  }
}

bool AverageLedger::OnDecision(const v1::PeerStep& step, bool committed) {
  if (!doubt_ || doubt_->step.round() != step.round() ||
      doubt_->step.epoch() != step.epoch()) {
    return false;
  }
  if (IsDoubtOpen()) {
    Resolve(committed);
    BroadcastOutcome(step.round(), committed);
  }
  return true;
}

bool AverageLedger::OnSummary(const v1::PeerSettle& summary) {
  known_ = std::max(known_, summary.committed());
  decided_ = std::max(decided_, summary.decided());
  if (IsDoubtOpen() && doubt_->step.round() == summary.committed()) {
    Resolve(true);
    return true;
  }
  if (IsDoubtOpenInEpoch() && doubt_->step.round() <= summary.decided()) {
    Resolve(false);
  }
  return false;
}

void AverageLedger::OnLinkUp(int peer) {
  if (!SharesOutcomesWith(peer)) return;
  v1::PeerMessage message = Summary();
  if (message.settle().committed() > 0 || message.settle().decided() > 0) {
    links_.Send(peer, std::move(message));
  }
}

// The doubt stays open, since a peer that applied the average will say so on
// its new links, unless there is no other peer.
void AverageLedger::OnNewEpoch() {
  if (context_.epoch.peers() == 1) CancelDoubt();
  decided_ = 0;
  vouches_ = true;
}

// These are all the peers to which this one may send a segment.
bool AverageLedger::SharesOutcomesWith(int peer) const {
  const Epoch& epoch = context_.epoch;
  return epoch.IsAdjacent(peer) ||
         (epoch.hello().all_to_all() && epoch.peers() <= kMaxAllToAllPeers &&
          links_.all().at(peer).all_to_all);
}

// For earlier epochs, it states only which average was committed. One that no
// peer reports as committed was not.
v1::PeerMessage AverageLedger::Summary() const {
  int64_t decided = decided_;
  if (IsDoubtOpenInEpoch()) {
    decided = std::min(decided, doubt_->step.round() - 1);
  }
  return SettleMessage(v1::AVERAGE, known_, decided);
}

void AverageLedger::Resolve(bool committed) {
  const v1::PeerStep& step = doubt_->step;
  doubt_->outcome = committed;
  if (committed) {
    committed_ = step.round();
    known_ = std::max(known_, step.round());
  }
  if (step.epoch() == context_.epoch.number() && vouches_) {
    decided_ = std::max(decided_, step.round());
  }
}

}  // namespace parley::gossip_parts

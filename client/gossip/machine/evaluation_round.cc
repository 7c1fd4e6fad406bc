#include "client/gossip/machine/evaluation_round.h"

#include <algorithm>

#include "absl/strings/str_cat.h"

namespace parley::gossip_parts {

void EvaluationRound::Begin() {
  ring_.emplace(&context_, &links_, &staging_, v1::EVALUATED_AVERAGE);
  last_activity_ = context_.now;
  context_.Emit(gossip_effect::Prepare{context_.round(), /*plain=*/true});
}

bool EvaluationRound::Advance() {
  const bool obstructed = !ring_->finished() && IsObstructed();
  if (!obstructed) (void)ring_->Advance();  // There is no token to pass on.
  if (!obstructed && !ring_->finished()) return false;
  RingAllReduce ring = *ring_;
  ring_.reset();
  if (obstructed) {
    const Epoch& epoch = context_.epoch;
    for (const int peer : {epoch.successor(), epoch.predecessor()}) {
      links_.SendDecision(peer, context_.StepOf(v1::EVALUATED_AVERAGE), false);
    }
    ring.Abandon("the evaluation of the average was cancelled");
    context_.Log(LogLevel::kWarning,
                 absl::StrCat("round ", context_.round(),
                              ": the average is not evaluated, because a peer "
                              "is missing or in another round"));
  }
  context_.Emit(gossip_effect::EndEvaluation{!obstructed});
  return true;
}

bool EvaluationRound::IsObstructed() const {
  const int64_t round = context_.round();
  if (cancelled_ >= round || context_.now >= Deadline()) return true;
  const auto is_absent = [round](const Neighbour& n) {
    return !n.up || n.left || n.WaitsForModel() || n.IsPast(round);
  };
  // A neighbour moves on once its part is done, even if that is still arriving.
  return (!ring_->sent_all() &&
          is_absent(links_.Get(context_.epoch.successor()))) ||
         (!ring_->requested_all() &&
          is_absent(links_.Get(context_.epoch.predecessor())));
}

absl::Time EvaluationRound::Deadline() const {
  const absl::Time idle = last_activity_ + 2 * context_.options.edge_timeout;
  // A peer on the other side of the ring may still be training.
  return context_.epoch.next() ? idle : idle + context_.options.training_wait;
}

bool EvaluationRound::OnPayload(int peer) {
  if (!ring_) return false;
  last_activity_ = context_.now;
  ring_->OnPayload(peer);
  return true;
}

void EvaluationRound::OnActivity(int peer) {
  if (ring_ && context_.epoch.IsAdjacent(peer)) last_activity_ = context_.now;
}

void EvaluationRound::OnDecision(const v1::PeerDecision& decision) {
  if (decision.step().use() != v1::EVALUATED_AVERAGE) return;
  cancelled_ = std::max(cancelled_, decision.step().round());
}

void EvaluationRound::OnLinkLost(int peer) {
  if (!ring_ || !context_.epoch.IsAdjacent(peer)) return;
  cancelled_ = std::max(cancelled_, context_.round());
}

}  // namespace parley::gossip_parts

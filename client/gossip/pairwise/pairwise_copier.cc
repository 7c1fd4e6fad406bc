#include "client/gossip/pairwise/pairwise_copier.h"

namespace parley::pairwise_parts {

void PairwiseCopier::AddSource(int peer) {
  sources_.insert(peer);
  if (has_copied_ || stage_ != Stage::kIdle) return;
  stage_ = Stage::kWanted;
  moved_at_ = context_.now;
}

absl::Time PairwiseCopier::WakeAt() const {
  if (stage_ != Stage::kWanted) return absl::InfiniteFuture();
  return moved_at_ +
         gossip_parts::kAbsenceTimeouts * context_.options.edge_timeout;
}

absl::Status PairwiseCopier::Advance() {
  if (context_.now >= WakeAt()) {
    return absl::UnavailableError(
        "cannot join the run: no other peer sends its model");
  }
  if (stage_ != Stage::kWanted || links_.dialer().PeerOf(link_) >= 0)
    return absl::OkStatus();
  for (const int peer : sources_) {
    if (!links_.Get(peer).up) continue;
    link_ = links_.Get(peer).link;
    v1::PeerStep step;
    step.set_epoch(context_.options.hello.epoch());
    step.set_round(context_.step);
    step.set_use(v1::COPY_MODEL);
    context_.Emit(gossip_effect::Arm{link_, peer, step});
    links_.Send(peer, ReadyMessage(step));
    break;
  }
  return absl::OkStatus();
}

bool PairwiseCopier::OnMessage(int peer, const v1::PeerMessage& message) {
  if (message.ready().step().use() != v1::COPY_MODEL) {
    return message.begin().step().use() == v1::COPY_MODEL &&
           IsReceivingFrom(peer);
  }
  // Only a peer that was past its first step is asked, so it has a model.
  context_.Emit(gossip_effect::SendPayload{links_.Get(peer).link, peer,
                                           message.ready().step()});
  return true;
}

bool PairwiseCopier::OnPayload(int peer) {
  if (!IsReceivingFrom(peer)) return false;
  stage_ = Stage::kApplying;
  context_.Emit(gossip_effect::TakeModel{});
  return true;
}

bool PairwiseCopier::OnStaged() {
  if (stage_ != Stage::kApplying) return false;
  stage_ = Stage::kIdle;
  return has_copied_ = true;
}

void PairwiseCopier::OnActivity(int peer) {
  if (IsReceivingFrom(peer)) moved_at_ = context_.now;
}

}  // namespace parley::pairwise_parts

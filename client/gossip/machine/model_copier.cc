#include "client/gossip/machine/model_copier.h"

#include <algorithm>
#include <map>
#include <utility>

namespace parley::gossip_parts {

void ModelCopier::OnRestart() {
  if (context_.options.flows) {
    context_.Emit(gossip_effect::TakeNothing{});
  } else {
    needed_ = true;
  }
}

absl::Status ModelCopier::Advance() {
  if (context_.now >= waiting_since_ + context_.absence_timeout()) {
    return absl::UnavailableError(
        "cannot join the run: no other peer responds");
  }
  if (staging_.busy()) {
    if (context_.now < source_idle_since_ + context_.options.edge_timeout &&
        !links_.Get(source_).left) {
      return absl::OkStatus();
    }
    links_.Close(source_, "timed out waiting for the neighbour's model");
  }
  // The neighbours take turns. One that is itself joining has no model yet.
  const std::map<int, Neighbour>& neighbours = links_.all();
  auto it = neighbours.upper_bound(source_);
  for (size_t i = 0; i < neighbours.size(); ++i, ++it) {
    if (it == neighbours.end()) it = neighbours.begin();
    const auto& [peer, n] = *it;
    if (!n.up || n.left || n.round == 0 || n.WaitsForModel()) continue;
    source_ = peer;
    source_idle_since_ = context_.now;
    staging_.Request(peer, context_.StepOf(v1::COPY_MODEL));
    break;
  }
  return absl::OkStatus();
}

absl::Time ModelCopier::WakeAt() const {
  const absl::Time at = waiting_since_ + context_.absence_timeout();
  if (staging_.armed_link() == 0) return at;
  return std::min(at, source_idle_since_ + context_.options.edge_timeout);
}

void ModelCopier::OnActivity(uint64_t link) {
  if (link != staging_.armed_link()) return;
  waiting_since_ = source_idle_since_ = context_.now;
}

bool ModelCopier::OnPayload() {
  if (!std::exchange(needed_, false)) return false;
  context_.Emit(gossip_effect::TakeModel{});
  return true;
}

void ModelCopier::Serve(const EdgeRound& edges) {
  for (const auto& [peer, n] : links_.all()) {
    if (!n.up || !n.WaitsForModel() || edges.IsSendingTo(peer)) continue;
    context_.Emit(gossip_effect::SendPayload{n.link, peer, *n.ready});
    links_.ClearRequest(peer);
  }
}

}  // namespace parley::gossip_parts
